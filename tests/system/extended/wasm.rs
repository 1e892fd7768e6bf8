//! Tests the browser client in a real browser: it encodes images to exactly the integers that nets are trained on, and a
//! host classifies them.

use crate::odd_images::{self, DATASETS, IMAGES, Stored};
use anyhow::Context;
use image::DynamicImage;
use imgcalc_shared::format::Size;
use imgcalc_tests::browser::Browser;
use imgcalc_tests::dice::Dice;
use imgcalc_tests::sandbox::Sandbox;
use imgcalc_tests::serving::{host, package};
use imgcalc_tests::{images, programs, root};
use serde_json::json;
use std::fs::Permissions;
use std::io::{BufRead, BufReader, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use thirtyfour::prelude::*;

/// The size of a photo from a phone.
const PHOTO: Size = Size {
    height: 3000,
    width: 4000,
};

/// Encodes the images in a file, and returns the results, each as its bytes separated by commas. Every other one is small.
const ENCODE: &str = "
const [name, images, target, codebook, done] = arguments;
const encodeAll = async () => {
    const { encode, encodeSmall } = await import('/imgcalc/index.js');
    const all = await (await fetch(name)).arrayBuffer();
    const files = [];
    for (const { start, end, width } of images) {
        const bytes = new Uint8ClampedArray(all.slice(start, end));
        const image = width ? new ImageData(bytes, width) : new Blob([bytes]);
        files.push((await (files.length % 2 ? encodeSmall(image, new Uint8Array(codebook)) : encode(image, target))).join());
    }
    return files;
};
encodeAll().then(done, error => done(String(error)));";

/// Returns the answer for the whole photo, formatted as on the page.
const CLASSIFY: &str = "
const [token, done] = arguments;
const classify = async () => {
    const body = await (await fetch('/photo.png')).blob();
    const request = { method: 'POST', headers: { Authorization: `Bearer ${token}` }, body };
    const answer = await (await fetch('/v2/models/small/classify', request)).json();
    return `${answer.class}: ${(100 * answer.confidence).toFixed(1)} %`;
};
classify().then(done, error => done(String(error)));";

/// A static web server. It forwards requests for `/v2/` to a host.
#[derive(Clone)]
struct Site {
    folder: PathBuf,
    host: String,
}

impl Site {
    /// Serves on a free port until the test ends. Returns the address.
    fn serve(self) -> std::io::Result<String> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let address = listener.local_addr()?;
        std::thread::spawn(move || {
            std::thread::scope(|scope| {
                for browser in listener.incoming().flatten() {
                    // The browser may close a connection at any time.
                    scope.spawn(|| self.answer(browser).ok());
                }
            });
        });
        Ok(format!("http://{address}"))
    }

    fn answer(&self, browser: TcpStream) -> std::io::Result<()> {
        let mut request = BufReader::new(&browser);
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if request.read_line(&mut head)? == 0 {
                return Ok(());
            }
        }
        let path = head.split(' ').nth(1).unwrap_or_default();
        if path.starts_with("/v2/") {
            let host = TcpStream::connect(&self.host)?;
            // The next request might not be for the host.
            let head = head.replace("Connection: keep-alive", "Connection: close");
            (&host).write_all(head.as_bytes())?;
            return std::thread::scope(|scope| {
                scope.spawn(|| {
                    std::io::copy(&mut &host, &mut &browser)?;
                    browser.shutdown(Shutdown::Both)
                });
                std::io::copy(&mut request, &mut &host).map(drop)
            });
        }
        let (status, content) = match std::fs::read(self.folder.join(&path[1..])) {
            Ok(content) => ("200 OK", content),
            Err(_) => ("404 Not Found", Vec::new()),
        };
        let kind = match path.rsplit('.').next() {
            Some("html") => "text/html",
            Some("js") => "text/javascript",
            _ => "application/octet-stream",
        };
        let length = content.len();
        write!(
            &browser,
            "HTTP/1.1 {status}\r\nContent-Type: {kind}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n"
        )?;
        (&browser).write_all(&content)
    }
}

/// Encodes unusual images in the page, some as files and some as pixels, and compares the integers with the columns'.
async fn encodes_exactly(browser: &Browser, site: &Path) -> anyhow::Result<()> {
    browser.set_script_timeout(programs::PATIENCE).await?;
    let mut dice = Dice::thrown();
    for dataset in 0..DATASETS {
        let (mut files, mut images, mut all) = (Vec::new(), Vec::new(), Vec::new());
        for number in 0..IMAGES {
            let picture = match (dataset, number) {
                (0, 0) => odd_images::picture(&mut dice, PHOTO).into_rgb8().into(),
                _ => {
                    let size = odd_images::size(&mut dice);
                    odd_images::picture(&mut dice, size)
                }
            };
            let file = odd_images::file(&picture, true);
            let (sent, width) = match &picture {
                DynamicImage::ImageRgba8(pixels) if dice.below(2) == 0 => {
                    (pixels.as_raw(), Some(pixels.width()))
                }
                _ => (&file, None),
            };
            images.push(json!({ "start": all.len(), "end": all.len() + sent.len(), "width": width }));
            all.extend_from_slice(sent);
            files.push(file);
        }
        let (name, stored) = (
            format!("images-{dataset}"),
            Stored::random(&mut dice, dataset == 0),
        );
        std::fs::write(site.join(&name), all)?;
        let target = json!({ "format": stored.format.to_string(), "size": stored.size, "channels": stored.channels, "fit": stored.fit });
        let found = browser
            .execute_async(
                ENCODE,
                vec![
                    json!(name),
                    json!(images),
                    target,
                    json!(stored.codebook().to_bytes()),
                ],
            )
            .await?;
        let found: Vec<String> = serde_json::from_value(found.json().clone())
            .with_context(|| format!("the page returned {}", found.json()))?;
        let found = found.iter().map(|file| file.split(',').map(str::parse).collect());
        let found = found.collect::<Result<Vec<Vec<u8>>, _>>()?;
        anyhow::ensure!(imgcalc_codec::codebook::is_small(&found[1]));
        let found = found.into_iter().map(|file| stored.codebook().expand(file));
        let found = found.collect::<Result<Vec<_>, _>>()?;
        let checked = tokio::task::block_in_place(|| stored.check(&found, &files));
        checked.with_context(|| format!("seed {}", dice.seed))?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_page_encodes_and_classifies_images() -> anyhow::Result<()> {
    let sandbox = Sandbox::new();
    let folder = sandbox.path("site");
    let build = root().join("shared/bindings/wasm/build.sh");
    programs::run(Command::new(build).arg(folder.join("imgcalc")).arg("dev")).ok();

    // Clients query `small` before `photos` and always accept its answer. They query `tiny` before `small` but never
    // accept its answer.
    package(&sandbox, "photos", "1x1-b8-k8-q10", Some(("small", 4, 0.0)))?;
    package(&sandbox, "small", "1x1-b8-k4-q10", Some(("tiny", 1, 2.0)))?;
    package(&sandbox, "tiny", "1x1-b8-k1-q10", None)?;
    let token = "0123456789".repeat(4);
    std::fs::write(sandbox.path("tokens"), &token)?;
    std::fs::set_permissions(sandbox.path("tokens"), Permissions::from_mode(0o600))?;
    let arguments = ["--token-file", "tokens", "photos.onnx", "small.onnx", "tiny.onnx"];
    let (_host, address) = host(&sandbox, &arguments);

    let browser = Browser::start(&sandbox).await?;
    let site = Site {
        folder,
        host: address,
    };
    let url = site.clone().serve()?;

    let photo = site.folder.join("photo.png");
    images::picture(0).save(&photo)?;
    let guide = std::fs::read_to_string(root().join("docs/guide/serve.md"))?;
    let page = guide
        .split("```html\n")
        .nth(1)
        .and_then(|rest| rest.split("```").next());
    let page = page.context("the guide has no HTML example")?;
    for (options, answer) in [
        (json!({}), "token"),
        (json!({ "token": token }), "small "),
        (json!({ "token": token, "model": "small" }), "small "),
    ] {
        let page = page.replace("new Host()", &format!("new Host('', {options})"));
        std::fs::write(site.folder.join("index.html"), page)?;
        browser.goto(&format!("{url}/index.html")).await?;
        let input = browser.find(By::Css("input")).await?;
        input.send_keys(photo.display().to_string()).await?;
        browser.shows(answer).await?;
    }
    // The host encodes a file itself.
    let expected = browser.execute_async(CLASSIFY, vec![json!(token)]).await?;
    let expected = expected.json().as_str().context("an answer")?.to_string();
    browser.shows(&expected).await?;

    encodes_exactly(&browser, &site.folder).await
}
