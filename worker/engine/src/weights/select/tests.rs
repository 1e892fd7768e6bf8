use super::*;
use crate::weights_file_of;
use safetensors::{Dtype, tensor::TensorView};

fn net(blocks: Vec<u8>) -> Net {
    Net::SmallResnet {
        width: 2,
        blocks: blocks.into_iter().map(Into::into).collect(),
    }
}

/// Adds copies of a net under these prefixes, and one number for each of the `extra` names. The values of a copy are its
/// position. Returns the first value that is taken, the classes and the notes.
fn added(
    saved: &Net,
    prefixes: &[&str],
    has_head: bool,
    extra: &[&str],
    given: Option<&str>,
) -> Result<(f32, u16, String), String> {
    let mut arrays = Vec::from_iter(extra.iter().map(|name| (name.to_string(), vec![1], vec![0; 4])));
    for (copy, prefix) in prefixes.iter().enumerate() {
        for variable in net::variables(saved, 3, 7)
            .unwrap()
            .iter()
            .filter(|one| has_head || !one.name.starts_with("head."))
        {
            let shape = variable.shape.iter().map(|&side| side as usize).collect();
            arrays.push((
                format!("{prefix}{}", variable.name),
                shape,
                (copy as f32).to_le_bytes().repeat(variable.count() as usize),
            ));
        }
    }
    let views = arrays
        .iter()
        .map(|(name, shape, bytes)| (name, TensorView::new(Dtype::F32, shape.clone(), bytes).unwrap()));
    let (file, net) = (safetensors::serialize(views, None).unwrap(), net(vec![1]));
    let Selected { bytes, notes } = select(&(&net).into(), file, given).map_err(|error| error.to_string())?;
    let (_, classes) = weights_file_of(&net, None, &bytes).map_err(|error| error.to_string())?;
    let variables = net::variables(&net, 3, 7).unwrap();
    let read = super::super::read_file(&bytes, &net, &variables, 1).unwrap();
    Ok((read.values[&variables[0].name].1[0], classes, notes.join("\n")))
}

#[test]
fn the_net_is_found_wherever_it_was_saved_and_the_rest_is_named() {
    for (prefixes, has_head, extra, given, copy, said) in [
        (&[""][..], true, &[][..], None, 0.0, ""),
        (&[""], false, &[], None, 0.0, "no output layer"),
        (&[""], false, &["head.1.weight"], None, 0.0, "`head` (1)"),
        (
            &["my.own.backbone."],
            false,
            &["my.own.projector.0.weight"],
            None,
            0.0,
            "`my.own.projector` (1)",
        ),
        (
            &["model."],
            true,
            &["criterion.weight"],
            None,
            0.0,
            "`criterion` (1)",
        ),
        (
            &["model_ema.module.", "model."],
            true,
            &[],
            None,
            1.0,
            "again under `model_ema.module.`",
        ),
        (
            &["model_ema.module.", "model."],
            true,
            &[],
            Some("model_ema"),
            0.0,
            "under `model_ema.module.`",
        ),
        (&["ema.", ""], true, &[], None, 1.0, "`ema`"),
        (
            &["module.encoder_k.", "module.encoder_q."],
            true,
            &["module.queue"],
            None,
            1.0,
            "`module.queue`",
        ),
        (
            &["state_dict.left.", "state_dict.right."],
            true,
            &[],
            Some("right"),
            1.0,
            "`state_dict.left`",
        ),
    ] {
        let (taken, classes, notes) = added(&net(vec![1]), prefixes, has_head, extra, given).unwrap();
        assert_eq!(
            (taken, classes),
            (copy, if has_head { 7 } else { 0 }),
            "{prefixes:?}"
        );
        assert!(
            notes.contains(said) && notes.is_empty() == said.is_empty(),
            "{prefixes:?}: {notes}"
        );
    }
}

#[test]
fn other_nets_and_doubtful_files_are_refused() {
    for (blocks, prefixes, given, why) in [
        (vec![2], &["model."][..], None, "arrays unknown to the net"),
        (vec![1, 1], &[""], None, "arrays unknown to the net"),
        (vec![1], &["left.", "right."], None, "choose one with --prefix"),
        (vec![1], &["left."], Some("up"), "has one under `left.`"),
    ] {
        let error = added(&net(blocks), prefixes, false, &[], given).unwrap_err();
        assert!(error.contains(why), "{error}");
    }
}

#[test]
fn transformers_names_become_torchvisions() {
    for (theirs, ours) in [
        ("embedder.embedder.normalization.bias", "bn1.bias"),
        (
            "encoder.stages.0.layers.2.layer.2.convolution.weight",
            "layer1.2.conv3.weight",
        ),
        (
            "encoder.stages.3.layers.0.shortcut.normalization.running_var",
            "layer4.0.downsample.1.running_var",
        ),
    ] {
        assert_eq!(
            from_transformers(&format!("m.resnet.{theirs}"), "m.resnet."),
            Some(format!("m.{ours}"))
        );
        assert_eq!(from_transformers(theirs, "").as_deref(), Some(ours));
    }
    assert_eq!(
        from_transformers("classifier.1.bias", "resnet.").as_deref(),
        Some("fc.bias")
    );
}
