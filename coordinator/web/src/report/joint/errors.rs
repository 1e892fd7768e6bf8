//! Where the winner errs: its classes, its commonest confusions, and its wrong images.

use super::grid;
use crate::report::plot;
use crate::report::text::{count, escape};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use imgcalc_client::net_errors::{NetErrors, WrongImage};
use imgcalc_client::table::Table;
use imgcalc_coordinator::view::BuildView;
use imgcalc_data::show::{Gallery, Stored};
use imgcalc_planning::plan::Plan;
use imgcalc_program::printable;
use std::collections::BTreeMap;
use tokio::task::block_in_place;

const HEADING: &str = "Where does it err?";
/// The rows of a table that are shown at once, and those that can be opened.
const OPEN_ROWS: usize = 12;
const ROWS_MAX: usize = 1000;
/// The most pictures in all and of one confusion, and their bytes.
const PICTURES_MAX: usize = 24;
const ALIKE_PICTURES: usize = 4;
const BYTES_MAX: usize = 4 << 20;

pub(super) fn section(view: &BuildView, plan: &Plan) -> String {
    match block_in_place(|| contents(view, plan)) {
        Ok(Some(html)) => plot::section(HEADING, &html),
        Ok(None) => plot::nothing(HEADING, "The net has not been tested on unseen images yet."),
        Err(why) => plot::nothing(HEADING, &escape(&format!("The dataset cannot be read: {why:#}"))),
    }
}

fn contents(view: &BuildView, plan: &Plan) -> anyhow::Result<Option<String>> {
    let Some(errors) = NetErrors::of(view, plan)? else {
        return Ok(None);
    };
    let mut html = format!("<p>{}</p>\n<div class=\"pair\">", errors.overview());
    html += &titled("Each class, the weakest first", errors.class_table());
    html += &titled("The commonest confusions", errors.confusion_table());
    html += "</div>\n";
    if !errors.wrong_images.is_empty() {
        let gallery = Gallery::open(&view.build.base, &view.build.dataset)?;
        html += &format!(
            "<h3>Wrong images</h3>\n<div class=\"wrong\">{}</div>\n{}<p class=\"quiet\"><code>imgcalc explore {} --errors</code> lists \
             them all.</p>\n",
            pictures(&gallery, &errors)?,
            folded("Their names", errors.image_table()),
            escape(&view.id.0)
        );
    }
    Ok(Some(html))
}

fn titled(title: &str, mut table: Table) -> String {
    if table.rows.is_empty() {
        return String::new();
    }
    let rest = Table {
        heads: table.heads.clone(),
        rows: table.rows.split_off(OPEN_ROWS.min(table.rows.len())),
    };
    format!(
        "<div><h3>{title}</h3>\n{}{}</div>\n",
        grid(&table),
        folded("The others", rest)
    )
}

fn folded(title: &str, mut table: Table) -> String {
    let all = table.rows.len();
    table.rows.truncate(ROWS_MAX);
    let shown = match all {
        0 => return String::new(),
        1..=ROWS_MAX => count(all as u64),
        _ => format!("{} of {}", count(ROWS_MAX as u64), count(all as u64)),
    };
    format!(
        "<details><summary>{title} ({shown})</summary>\n{}</details>\n",
        grid(&table)
    )
}

/// A few of each of the commonest confusions. If there is room, more of them follow.
fn chosen(errors: &NetErrors) -> Vec<&WrongImage> {
    let mut kinds: BTreeMap<_, Vec<&WrongImage>> = BTreeMap::new();
    for image in &errors.wrong_images {
        kinds
            .entry((&image.class, &image.taken_for))
            .or_default()
            .push(image);
    }
    let mut kinds = Vec::from_iter(kinds.into_values());
    kinds.sort_by_key(|images| std::cmp::Reverse(images.len()));
    let first = kinds.iter().flat_map(|images| images.iter().take(ALIKE_PICTURES));
    let others = kinds.iter().flat_map(|images| images.iter().skip(ALIKE_PICTURES));
    first.chain(others).take(PICTURES_MAX).copied().collect()
}

fn pictures(gallery: &Gallery, errors: &NetErrors) -> anyhow::Result<String> {
    let text = |name: &str| escape(&printable(name));
    let mut html = String::new();
    for wrong in chosen(errors) {
        let png = BASE64_STANDARD.encode(gallery.show(wrong.image, &[Stored::Pixels])?.remove(0).png);
        if html.len() + png.len() > BYTES_MAX {
            break;
        }
        let taken_for = wrong
            .taken_for
            .as_ref()
            .map(|class| format!(", taken for <b>{}</b>", text(class)));
        html += &format!(
            "<figure><img alt=\"A wrongly classified image\" src=\"data:image/png;base64,{png}\"/>\
             <figcaption><b>{}</b>{}<small>{}</small></figcaption></figure>\n",
            text(&wrong.class),
            taken_for.unwrap_or_default(),
            text(&wrong.name)
        );
    }
    Ok(html)
}
