//! Packages with made-up weights, a real host that serves them, and requests over raw TCP connections.

use imgcalc_codec::{Picture, Transform, encoded};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::net::{Layer, Role};
use imgcalc_shared::package::{First, InputMap, Package};
use imgcalc_shared::task::TaskId;
use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};
use serde_json::Value;
use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::process::{Child, Command};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::{Duration, Instant};

pub const SIZE: Size = Size::square(32);
const PROGRAM: &str = env!("CARGO_BIN_EXE_imgcalc-host");
const CLASSES: [&str; 3] = ["cat", "dog", "hen"];
/// Longer than any answer should take.
const PATIENCE: Duration = Duration::from_secs(30);

/// Pseudo-random numbers from −1 to 1.
fn numbers(seed: u32) -> impl Iterator<Item = f32> {
    let next = |state: &u32| Some(state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223));
    std::iter::successors(Some(seed), next).map(|state| (state >> 8) as f32 / (1 << 23) as f32 - 1.0)
}

pub fn package(name: &str, format: &str, first: Option<First>) -> Package {
    Package {
        name: name.into(),
        format: format.parse().unwrap(),
        size: SIZE,
        channels: 1,
        classes: CLASSES.map(String::from).into(),
        accuracy: 0.5,
        images: 9,
        dataset: Digest::of(b"d"),
        task: TaskId(Digest::of(b"t")),
        codebook: None,
        fit: Default::default(),
        model: None,
        students: None,
        variant: Default::default(),
        first,
    }
}

/// A package whose net has one linear layer.
pub fn file(package: &Package) -> Vec<u8> {
    let values = package.shape().values();
    let input = InputMap::Scaled {
        mean: vec![0.0; values],
        scale: vec![0.05; values],
    };
    let layer = Layer::Linear {
        name: "last".into(),
        input: values as u32,
        output: CLASSES.len() as u32,
        weight: Role::Constant(0.0),
        bias: Role::Constant(0.0),
    };
    let variable = |name: &str| {
        let shape = match name {
            "last.weight" => vec![CLASSES.len() as i64, values as i64],
            _ => vec![CLASSES.len() as i64],
        };
        let count = shape.iter().product::<i64>() as usize;
        Some((shape, numbers(7).skip(5).take(count).collect()))
    };
    package.write(&input, &[layer], &variable).unwrap()
}

/// The values of a made-up picture in storage order, and its `.ic` file.
pub fn image(format: Format, seed: u32) -> (Vec<i16>, Vec<u8>) {
    let samples = numbers(seed).skip(3).take(32 * 32).enumerate();
    let samples =
        samples.map(|(at, noise)| (at as f32 / 8.0 + seed as f32 * 9.0 % 90.0 + 20.0 * noise).abs() as u8);
    let picture = Picture::new(SIZE, 1, samples.collect()).unwrap();
    let mut transform = Transform::new(format.family(), SIZE, 1).unwrap();
    let values = transform.values(&picture, format).unwrap();
    (values, encoded::encode(&picture, format).unwrap())
}

/// A host process. It is killed when the test ends.
pub struct Host {
    child: Child,
    pub address: SocketAddr,
    folder: tempfile::TempDir,
}

impl Host {
    pub fn start(packages: &[Package], arguments: &[&str]) -> Host {
        Host::of(Command::new(PROGRAM), packages, arguments)
    }

    pub fn start_without_libavif(packages: &[Package]) -> Host {
        let mut command = Command::new(PROGRAM);
        command.env("IMGCALC_LIBAVIF", "absent.so");
        Host::of(command, packages, &[])
    }

    /// On one core, the host schedules its work differently.
    pub fn start_on_one_core(packages: &[Package], arguments: &[&str]) -> Host {
        let status = std::fs::read_to_string("/proc/self/status").unwrap();
        let cores = status
            .lines()
            .find_map(|line| line.strip_prefix("Cpus_allowed_list:"));
        let core = cores.unwrap().trim().split([',', '-']).next().unwrap();
        let mut command = Command::new("taskset");
        command.args(["--cpu-list", core, PROGRAM]);
        Host::of(command, packages, arguments)
    }

    /// Serves a package from the file `net.onnx`.
    pub fn start_file(file: &[u8], arguments: &[&str]) -> Host {
        Host::of_files(Command::new(PROGRAM), vec![("net", file.to_vec())], arguments)
    }

    fn of(command: Command, packages: &[Package], arguments: &[&str]) -> Host {
        let files = packages
            .iter()
            .map(|package| (package.name.as_str(), file(package)));
        Host::of_files(command, files.collect(), arguments)
    }

    fn of_files(mut command: Command, files: Vec<(&str, Vec<u8>)>, arguments: &[&str]) -> Host {
        let folder = tempfile::tempdir().unwrap();
        let write = |(name, file)| {
            let path = folder.path().join(format!("{name}.onnx"));
            std::fs::write(&path, file).unwrap();
            path
        };
        let paths: Vec<PathBuf> = files.into_iter().map(write).collect();
        command
            // Huge pages would distort its memory usage.
            .env_remove("GLIBC_TUNABLES")
            .args(["--listen", "127.0.0.1:0"])
            .args(arguments)
            .args(paths);
        let log = std::fs::File::create(folder.path().join("log")).unwrap();
        let mut host = Host {
            child: command.stderr(log).spawn().unwrap(),
            address: ([0; 4], 0).into(),
            folder,
        };
        // Warnings may come before and after the line with the address.
        let address = |log: String| log.split_once("://")?.1.split_once('\n')?.0.parse().ok();
        eventually("the host starts", || {
            host.child.try_wait().unwrap().is_some() || address(host.log()).is_some()
        });
        host.address = address(host.log()).unwrap_or_else(|| panic!("{}", host.log()));
        host
    }

    /// A file in the folder of the packages.
    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Stops the process, and lets it continue once `work` is done.
    pub fn frozen(&self, work: impl FnOnce()) {
        let pid = Pid::from_child(&self.child);
        kill_process(pid, Signal::STOP).unwrap();
        waitpid(Some(pid), WaitOptions::UNTRACED).unwrap();
        work();
        kill_process(pid, Signal::CONT).unwrap();
    }

    pub fn log(&self) -> String {
        std::fs::read_to_string(self.path("log")).unwrap()
    }

    pub fn connect(&self) -> TcpStream {
        let stream = TcpStream::connect(self.address).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        stream
    }

    /// Sends a request, and returns the status and the answer.
    pub fn ask(&self, request: &[u8]) -> (u16, Value) {
        let mut stream = self.connect();
        stream.write_all(request).unwrap();
        answer(&mut stream)
    }

    /// Number of open files, and the peak memory usage of the process, in KiB.
    pub fn usage(&self) -> (usize, u64) {
        let process = PathBuf::from(format!("/proc/{}", self.child.id()));
        let status = std::fs::read_to_string(process.join("status")).unwrap();
        let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
        let peak = peak.unwrap().trim().trim_end_matches(" kB").parse().unwrap();
        (std::fs::read_dir(process.join("fd")).unwrap().count(), peak)
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Tries until `is_so` returns true.
pub fn eventually(what: &str, mut is_so: impl FnMut() -> bool) {
    let begin = Instant::now();
    while !is_so() {
        assert!(begin.elapsed() < PATIENCE, "gave up waiting until {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Calls `repeat` again and again on another thread until `work` returns or panics.
pub fn meanwhile(repeat: impl Fn() + Send, work: impl FnOnce()) {
    std::thread::scope(|scope| {
        let (_working, over) = channel::<()>();
        scope.spawn(move || {
            repeat();
            while over.recv_timeout(Duration::from_millis(1)) == Err(RecvTimeoutError::Timeout) {
                repeat();
            }
        });
        work();
    });
}

/// Reads until the host closes the connection. The status is 0 if it does so without an answer.
pub fn answer(stream: &mut TcpStream) -> (u16, Value) {
    let mut bytes = Vec::new();
    if let Err(error) = stream.read_to_end(&mut bytes) {
        // The host may close the connection before reading the whole request.
        assert_eq!(error.kind(), ErrorKind::ConnectionReset, "{error}");
    }
    let text = String::from_utf8_lossy(&bytes);
    let (head, body) = text.split_once("\r\n\r\n").unwrap_or_default();
    let status = head.split(' ').nth(1).and_then(|status| status.parse().ok());
    (
        status.unwrap_or(0),
        serde_json::from_str(body).unwrap_or_default(),
    )
}

/// A request that asks the host to close the connection after its answer.
pub fn post(path: &str, headers: &str, body: &[u8]) -> Vec<u8> {
    let length = body.len();
    let head = format!(
        "POST {path} HTTP/1.1\r\nHost: a\r\nConnection: close\r\nContent-Length: {length}\r\n{headers}\r\n"
    );
    [head.as_bytes(), body].concat()
}

/// A request to classify some files, with the given JSON parameters.
pub fn infer(model: &str, files: &[&[u8]], parameters: &str, headers: &str) -> Vec<u8> {
    let data: Vec<u8> = files
        .iter()
        .flat_map(|file| [&(file.len() as u32).to_le_bytes(), *file].concat())
        .collect();
    let json = format!(
        r#"{{"parameters": {{{parameters}}}, "inputs": [{{"name": "image", "datatype": "BYTES", "shape": [{}], "parameters": {{"binary_data_size": {}}}}}]}}"#,
        files.len(),
        data.len()
    );
    let headers = format!("{headers}Inference-Header-Content-Length: {}\r\n", json.len());
    post(
        &format!("/v2/models/{model}/infer"),
        &headers,
        &[json.as_bytes(), &data].concat(),
    )
}

/// One output of an answer.
pub fn output<'a>(answer: &'a Value, name: &str) -> &'a Vec<Value> {
    let outputs = answer["outputs"].as_array().unwrap_or_else(|| panic!("{answer}"));
    let output = outputs.iter().find(|output| output["name"] == name);
    output.unwrap_or_else(|| panic!("{answer}"))["data"]
        .as_array()
        .unwrap()
}
