//! Tests the browser client in a real browser: it encodes images to exactly the same integers as the codec, and a host
//! classifies them.

use anyhow::{Context, ensure};
use image::codecs::jpeg::JpegEncoder;
use image::{DynamicImage, ImageEncoder, ImageFormat, Rgba, RgbaImage};
use imgcalc_codec::{encoded, image_file};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::{Format, Sampling, Size};
use imgcalc_shared::net;
use imgcalc_shared::package::{First, InputMap, Package};
use imgcalc_shared::task::TaskId;
use imgcalc_shared::training::Net;
use imgcalc_tests::browser::Browser;
use imgcalc_tests::dice::Dice;
use imgcalc_tests::images;
use imgcalc_tests::processes::within;
use imgcalc_tests::programs::{self, PATIENCE, program};
use imgcalc_tests::root;
use imgcalc_tests::sandbox::Sandbox;
use serde_json::json;
use std::fs::Permissions;
use std::io::{BufRead, BufReader, Cursor, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use thirtyfour::prelude::*;

const IMAGES: usize = 200;
/// The size of a photo from a phone.
const PHOTO: Size = Size {
    height: 3000,
    width: 4000,
};
/// EXIF data that marks the picture as rotated by 90°.
const ON_ITS_SIDE: &[u8] = b"II*\0\x08\0\0\0\x01\0\x12\x01\x03\0\x01\0\0\0\x06\0\0\0\0\0\0\0";

/// Encodes each image, and returns the files, each as a list of its bytes.
const ENCODE: &str = "
const [tasks, done] = arguments;
const encodeAll = async () => {
    const { encode } = await import('/imgcalc/index.js');
    const files = [];
    for (const { name, width, ...target } of tasks) {
        const file = await (await fetch(name)).blob();
        const pixels = async () => new ImageData(new Uint8ClampedArray(await file.arrayBuffer()), width);
        files.push(Array.from(await encode(width ? await pixels() : file, target)));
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

/// A size with sides of 1 to 300 pixels; short sides are more likely.
fn size(dice: &mut Dice) -> Size {
    let mut side = || {
        let longest = 1 + dice.below(300);
        1 + dice.below(longest) as u32
    };
    Size {
        height: side(),
        width: side(),
    }
}

/// Gradients with steps and noise, in grey or colour, with or without transparency, and with 8 or 16 bits.
fn picture(dice: &mut Dice, size: Size) -> DynamicImage {
    let slope = dice.below(16);
    let mut level = |at: u32| (u64::from(at) * slope / 32 + dice.below(64)) as u8;
    let colour = RgbaImage::from_fn(size.width, size.height, |x, y| {
        Rgba([level(x), level(y), level(x + y), level(x * y)])
    });
    let colour = DynamicImage::from(colour);
    match dice.below(6) {
        0 => colour.into_luma8().into(),
        1 => colour.into_luma_alpha8().into(),
        2 => colour.into_luma16().into(),
        3 => colour.into_rgb16().into(),
        4 => colour.into_rgb8().into(),
        _ => colour,
    }
}

/// Encodes the picture as JPEG if possible, otherwise as PNG.
fn file(picture: &DynamicImage) -> Vec<u8> {
    let mut file = Cursor::new(Vec::new());
    if let DynamicImage::ImageLuma8(_) | DynamicImage::ImageRgb8(_) = picture {
        let mut encoder = JpegEncoder::new(&mut file);
        encoder
            .set_exif_metadata(ON_ITS_SIDE.to_vec())
            .expect("JPEG files can contain EXIF data");
        picture.write_with_encoder(encoder).expect("a JPEG file");
    } else {
        picture.write_to(&mut file, ImageFormat::Png).expect("a PNG file");
    }
    file.into_inner()
}

fn format(dice: &mut Dice) -> Format {
    let sampling = Sampling::ALL[dice.below(4) as usize];
    let block = 8 << dice.below(5);
    let keep = 1 + dice.below(2 * block - 1);
    let quant = 1 + dice.below(100);
    Format::new(sampling, block as u16, keep as u16, quant as u16).expect("it is in range")
}

/// Encodes unusual images in the page, some as files and some as pixels, and compares the integers with the codec's.
async fn encodes_exactly(browser: &Browser, site: &Path) -> anyhow::Result<()> {
    let mut dice = Dice::thrown();
    let (mut tasks, mut expected) = (Vec::new(), Vec::new());
    for number in 0..IMAGES {
        let picture = match number {
            0 => picture(&mut dice, PHOTO).into_rgb8().into(),
            _ => {
                let size = size(&mut dice);
                picture(&mut dice, size)
            }
        };
        let (to, format, channels) = (size(&mut dice), format(&mut dice), [1, 3][dice.below(2) as usize]);
        let content = file(&picture);
        let decoded = image_file::decode(&content, Some(to), Some(channels)).map_err(anyhow::Error::msg)?;
        expected.push(encoded::decode_values(&encoded::encode(
            &decoded.picture,
            format,
        )?)?);
        let (name, width) = (format!("image-{number}"), picture.width());
        let mut task =
            json!({ "name": name, "format": format.to_string(), "size": to, "channels": channels });
        match picture {
            DynamicImage::ImageRgba8(pixels) if dice.below(2) == 0 => {
                task["width"] = json!(width);
                std::fs::write(site.join(name), pixels.into_raw())?;
            }
            _ => std::fs::write(site.join(name), content)?,
        }
        tasks.push(task);
    }
    let files = browser.execute_async(ENCODE, vec![json!(tasks)]).await?;
    let files: Vec<Vec<u8>> = serde_json::from_value(files.json().clone())
        .with_context(|| format!("the page returned {}", files.json()))?;
    for ((file, expected), task) in files.iter().zip(&expected).zip(&tasks) {
        let found = encoded::decode_values(file)?;
        ensure!(
            found == *expected,
            "seed {}: {task} gives integers that differ from the codec's",
            dice.seed
        );
    }
    ensure!(files.len() == IMAGES, "{} files", files.len());
    Ok(())
}

/// Writes a package with arbitrary weights. Its class names contain the package name.
fn package(path: &Path, name: &str, format: &str, first: Option<First>) -> anyhow::Result<()> {
    let package = Package {
        name: name.into(),
        format: format.parse()?,
        size: Size {
            height: 32,
            width: 24,
        },
        channels: 3,
        classes: vec![format!("{name} a"), format!("{name} b")],
        accuracy: 0.5,
        images: 2,
        dataset: Digest::of(b"dataset"),
        task: TaskId(Digest::of(b"task")),
        first,
    };
    let net = Net::SmallResnet {
        width: 2,
        blocks: vec![1],
    };
    let variables = net::variables(&net, 3, 2)?;
    let values = |name: &str| {
        let variable = variables.iter().find(|variable| variable.name == name)?;
        let values = (0..variable.count()).map(|at| (at * 7 % 10) as f32 / 10.0 + 0.1);
        Some((variable.shape.clone(), values.collect()))
    };
    let count = package.shape().values();
    let input = InputMap::Scaled {
        mean: vec![0.0; count],
        scale: vec![0.01; count],
    };
    let file = package.write(&input, &net::layers(&net, 3, 2)?, &values);
    Ok(std::fs::write(path, file.map_err(anyhow::Error::msg)?)?)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_page_encodes_and_classifies_images() -> anyhow::Result<()> {
    let sandbox = Sandbox::new();
    let folder = sandbox.path("site");
    let build = root().join("shared/codec/wasm/build.sh");
    programs::run(Command::new(build).arg(folder.join("imgcalc"))).ok();

    // Clients query `small` before `photos` and always accept its answer. They query `tiny` before `small` but never
    // accept its answer.
    let first = |model: &str, keep, threshold| {
        Some(First {
            model: model.into(),
            keep,
            threshold,
        })
    };
    package(
        &sandbox.path("photos.onnx"),
        "photos",
        "1x1-b8-k8-q10",
        first("small", 4, 0.0),
    )?;
    package(
        &sandbox.path("small.onnx"),
        "small",
        "1x1-b8-k4-q10",
        first("tiny", 1, 2.0),
    )?;
    package(&sandbox.path("tiny.onnx"), "tiny", "1x1-b8-k1-q10", None)?;
    let token = "0123456789".repeat(4);
    std::fs::write(sandbox.path("tokens"), &token)?;
    std::fs::set_permissions(sandbox.path("tokens"), Permissions::from_mode(0o600))?;
    let mut host = sandbox.marked(
        Command::new(program("imgcalc-host")),
        &["--listen", "127.0.0.1:0"],
    );
    let host =
        programs::start(host.args(["--token-file", "tokens", "photos.onnx", "small.onnx", "tiny.onnx"]));
    ensure!(
        within(PATIENCE, || host.stderr().ends_with('\n')),
        "{}",
        host.stderr()
    );
    let printed = host.stderr();
    let address = printed
        .split("://")
        .nth(1)
        .with_context(|| printed.clone())?
        .trim();

    let browser = Browser::start(&sandbox).await?;
    let site = Site {
        folder,
        host: address.into(),
    };
    let url = site.clone().serve()?;

    let photo = site.folder.join("photo.png");
    images::picture(0).save(&photo)?;
    let guide = std::fs::read_to_string(root().join("coordinator/guide/serve.md"))?;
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
