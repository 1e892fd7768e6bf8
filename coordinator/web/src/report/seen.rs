//! A few of the user's images, as the nets of a confirmation saw them.

use super::plot;
use super::text::{count, escape};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use imgcalc_client::names::unnamed;
use imgcalc_data::show::{Gallery, Stored};
use imgcalc_planning::build::Build;
use imgcalc_planning::confirm::result::{Confirmation, Contender};
use imgcalc_shared::task::Input;
use tokio::task::block_in_place;

const HEADING: &str = "Your images, as the net sees them";
pub(super) const IMAGES: u32 = 3;
/// After this many bytes, no more images are added.
const BYTES_MAX: usize = 2 << 20;

pub(super) fn section(build: &Build, found: &Confirmation) -> String {
    plot::section(HEADING, &pictures(build, found))
}

/// Or why there are none.
pub(super) fn pictures(build: &Build, found: &Confirmation) -> String {
    block_in_place(|| rows(build, found)).unwrap_or_else(|why| {
        format!(
            "<p class=\"quiet\">{}</p>",
            escape(&format!("The images cannot be read: {why:#}"))
        )
    })
}

fn rows(build: &Build, found: &Confirmation) -> anyhow::Result<String> {
    let gallery = Gallery::open(&build.base, &build.dataset)?;
    let featured = found.featured();
    let other = if featured.name.format().is_some() {
        found.rival.as_ref()
    } else {
        Some(&found.format)
    };
    let mut html = String::new();
    for image in 0..IMAGES.min(gallery.images()) {
        let mut pictures = Vec::new();
        for one in [&found.reference, featured].into_iter().chain(other) {
            let stored = match one.name.input() {
                Input::Pixels => Stored::Pixels,
                Input::Format(format) => Stored::Format(format),
                Input::Encoded(encoding) => Stored::File(encoding),
            };
            pictures.push((caption(one, found), gallery.show(image, &[stored])?.remove(0).png));
        }
        html += &row(&pictures);
        if html.len() > BYTES_MAX {
            break;
        }
    }
    Ok(html)
}

fn caption(one: &Contender, found: &Confirmation) -> String {
    if !found.is_within_time() {
        return one.name.to_string();
    }
    let name = if one.name == found.reference.name {
        "the reference".into()
    } else {
        unnamed(&one.name.to_string())
    };
    let role = if one.name == found.used().name {
        "The answer, "
    } else {
        ""
    };
    format!(
        "{role}{name}: {} bytes on average",
        count(one.bytes.round() as u64)
    )
}

/// PNG files with their captions.
pub(super) fn row(pictures: &[(String, Vec<u8>)]) -> String {
    let figure = |(name, png): &(String, Vec<u8>)| {
        format!(
            "<figure><img alt=\"An image of the dataset\" src=\"data:image/png;base64,{}\"/><figcaption>{}</figcaption></figure>",
            BASE64_STANDARD.encode(png),
            escape(name)
        )
    };
    format!(
        "<div class=\"scenes seen\">{}</div>\n",
        pictures.iter().map(figure).collect::<String>()
    )
}
