//! Runs peers, the programs to compare against, in a Python process; `python/peer.py` is the Python side.

use crate::{Bench, root, setting};
use anyhow::Context;
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

/// The Python process that runs the peers. It exits when its stdin is closed.
pub struct Peer {
    child: Child,
    stdin: Option<ChildStdin>,
    stdout: BufReader<ChildStdout>,
}

impl Peer {
    /// Starts a program from this repository. `packages` names the lists in `cluster/setup` that contain the packages it
    /// needs.
    pub fn start(program: &str, packages: &[&str]) -> anyhow::Result<Peer> {
        let mut folders = vec![root().canonicalize()?.join("tests/bench/python")];
        for packages in packages {
            let folder = root().canonicalize()?.join(".deps").join(packages);
            anyhow::ensure!(
                folder.join("stamp").is_file(),
                "the packages in cluster/setup/{packages}.txt are not installed: start the benchmark with `make`, which installs them"
            );
            folders.push(folder);
        }
        let mut child = Command::new("python3")
            .arg(root().join(program))
            .env("PYTHONPATH", std::env::join_paths(folders)?)
            .env("PYTHONDONTWRITEBYTECODE", "1")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .context("cannot start python3")?;
        Ok(Peer {
            stdin: child.stdin.take(),
            stdout: BufReader::new(child.stdout.take().context("stdout is not piped")?),
            child,
        })
    }

    /// Sends a request, whose `do` field names the action, and waits for the answer.
    pub fn ask(&mut self, request: &Value) -> anyhow::Result<Value> {
        const ENDED: &str = "the Python process has exited; see above";
        let stdin = self.stdin.as_mut().context("stdin is already closed")?;
        writeln!(stdin, "{request}").context(ENDED)?;
        let mut line = String::new();
        self.stdout.read_line(&mut line)?;
        let answer: Value = serde_json::from_str(&line).context(ENDED)?;
        match answer["error"].as_str() {
            Some(error) => anyhow::bail!("{error}"),
            None => Ok(answer),
        }
    }

    /// Like [`Peer::ask`], but returns one number from the answer.
    pub fn number(&mut self, request: &Value, field: &str) -> anyhow::Result<f64> {
        number_in(&self.ask(request)?, field)
    }

    /// Like [`Peer::ask`], for a peer that asks questions of its own before it answers.
    pub fn converse(
        &mut self,
        request: &Value,
        mut reply: impl FnMut(&Value) -> anyhow::Result<Value>,
    ) -> anyhow::Result<Value> {
        let mut answer = self.ask(request)?;
        while let Some(question) = answer.get("ask") {
            answer = self.ask(&reply(question)?)?;
        }
        Ok(answer)
    }

    /// Names and versions of these packages, for a note.
    pub fn versions(&mut self, packages: &[&str]) -> anyhow::Result<String> {
        let answer = self.ask(&json!({"do": "versions", "packages": packages}))?;
        let version = |name: &&str| format!("{name} {}", answer[name].as_str().unwrap_or("?"));
        Ok(packages.iter().map(version).collect::<Vec<_>>().join(", "))
    }

    /// Cuts distinct square crops from the photographs in `PHOTOS`, or from those provided by cluster/setup/photos.sh,
    /// and writes them to the benchmark's folder: `crops.u8` (consecutive RGB images) and `jpegQUALITY` (one folder per
    /// class). The files are kept until different crops are requested.
    pub fn photos(&mut self, bench: &mut Bench, cut: &Cut) -> anyhow::Result<()> {
        let photos = root().join(setting("PHOTOS").unwrap_or(".deps/photos".into()));
        let request = json!({
            "do": "photos", "folder": photos, "out": bench.folder, "side": cut.side, "shorter": cut.shorter, "count": cut.count,
            "classes": cut.classes, "qualities": cut.qualities,
        });
        let stamp = bench.folder.join("photos.json");
        let made: Option<Value> = std::fs::read_to_string(&stamp)
            .ok()
            .and_then(|text| serde_json::from_str(&text).ok());
        let made = match made {
            Some(made) if made["ask"] == request => made,
            _ => {
                bench.progress("cutting photographs");
                let made = json!({"answer": self.ask(&request)?, "ask": request});
                std::fs::write(&stamp, made.to_string())?;
                made
            }
        };
        let (count, side) = (cut.count, cut.side);
        bench.note(&format!(
            "{count} distinct crops of {side}×{side} from {} photographs.",
            made["answer"]["photographs"]
        ));
        Ok(())
    }
}

/// Describes the crops to cut from photographs.
pub struct Cut {
    /// Side of a crop in pixels.
    pub side: u32,
    /// The shorter side of a photograph is first reduced to this many pixels, so that a crop shows more than a texture.
    pub shorter: u32,
    /// Number of crops.
    pub count: u32,
    /// Number of class folders over which the JPEG files are distributed.
    pub classes: u32,
    /// Qualities of the JPEG files. Chroma has half the resolution, as in files from cameras and phones.
    pub qualities: &'static [u8],
}

impl Drop for Peer {
    fn drop(&mut self) {
        self.stdin = None;
        let _ = self.child.wait();
    }
}

/// The number in this field of an answer.
pub fn number_in(answer: &Value, field: &str) -> anyhow::Result<f64> {
    let number = answer[field].as_f64();
    number.with_context(|| format!("the answer {answer} has no numeric field {field}"))
}
