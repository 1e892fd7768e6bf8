//! Where a subcommand finds its coordinators: at the given addresses, or through a data directory on this machine.

use crate::data_dir::DataDir;
use crate::source::Source;
use anyhow::Context;
use imgcalc_cluster::quoted;
use imgcalc_coordinator::view::BuildView;
use imgcalc_data::space::Needs;
use imgcalc_proto::client::LeaderClient;
use imgcalc_proto::security::Credentials;
use std::path::PathBuf;

/// The start of the place of a ledger that is known by its addresses.
pub const COORDINATORS: &str = "coordinators ";

/// Where to find coordinators, as given by [`TargetArgs`].
#[derive(Clone, Debug)]
pub struct Target {
    pub data_dir: DataDir,
    /// Addresses of coordinators of one group. If empty, the data directory is used.
    to: Vec<String>,
    credentials: Option<Credentials>,
}

/// Global options that say where the coordinators are.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Coordinators")]
pub struct TargetArgs {
    /// Data directory of the coordinator, with its ledger, logs and reports [default: ~/.local/share/imgcalc].
    #[arg(
        long,
        global = true,
        hide_env_values = true,
        env = "IMGCALC_DATA_DIR",
        value_name = "DIR"
    )]
    data_dir: Option<PathBuf>,
    /// Addresses of running coordinators.
    ///
    /// They take the place of the data directory on this machine. Any one of the group is enough.
    #[arg(
        long,
        global = true,
        hide_env_values = true,
        env = "IMGCALC_TO",
        value_name = "HOST:PORT,…",
        value_delimiter = ','
    )]
    to: Vec<String>,
    /// Folder with certificate, key and token, as created by `imgcalc certs`.
    #[arg(
        long,
        global = true,
        hide_env_values = true,
        env = "IMGCALC_CREDENTIALS",
        value_name = "DIR"
    )]
    credentials: Option<PathBuf>,
}

impl Target {
    pub fn of(arguments: TargetArgs) -> anyhow::Result<Target> {
        let data_dir = DataDir::of(arguments.data_dir.as_deref())?;
        // A ledger named on the command line takes precedence over coordinators named only in the environment.
        let is_here = is_typed("--data-dir") && !is_typed("--to") && data_dir.ledger().exists();
        Ok(Target {
            data_dir,
            to: if is_here { Vec::new() } else { arguments.to },
            credentials: Credentials::load(arguments.credentials.as_deref())?,
        })
    }

    /// The data directory on this machine, regardless of any coordinators specified.
    pub fn here(&self) -> Target {
        Target {
            data_dir: self.data_dir.clone(),
            to: Vec::new(),
            credentials: None,
        }
    }

    /// Like [`Target::here`], for a command with `--pools`.
    pub fn for_pools(&self) -> anyhow::Result<Target> {
        anyhow::ensure!(
            !is_typed("--to"),
            "--pools starts a coordinator of its own, and --to names a running one; leave one of them out"
        );
        Ok(self.here())
    }

    /// The data directory in a folder.
    pub fn in_folder(folder: &std::path::Path) -> Target {
        Target {
            data_dir: DataDir(folder.to_path_buf()),
            to: Vec::new(),
            credentials: None,
        }
    }

    pub fn credentials(&self) -> Option<&Credentials> {
        self.credentials.as_ref()
    }

    /// The options that make another command use the same coordinators, each after a space. The default needs none.
    pub fn flag(&self) -> String {
        match self.to.as_slice() {
            [] if self.has_default_data_dir() => String::new(),
            [] => format!(" --data-dir {}", quoted(&self.data_dir.0.display().to_string())),
            to => {
                let folder = self
                    .credentials()
                    .filter(|_| is_typed("--credentials"))
                    .map(|own| own.folder().to_string_lossy());
                let credentials = folder.map(|folder| format!(" --credentials {}", quoted(&folder)));
                format!(" --to {}{}", to.join(","), credentials.unwrap_or_default())
            }
        }
    }

    /// Whether a command without options would use this data directory, in this terminal and in a new one.
    fn has_default_data_dir(&self) -> bool {
        let is_unset = |name: &str| std::env::var_os(name).is_none();
        ["IMGCALC_DATA_DIR", "IMGCALC_TO", "XDG_DATA_HOME"]
            .into_iter()
            .all(is_unset)
            && DataDir::of(None).is_ok_and(|default| default.0 == self.data_dir.0)
    }

    /// Where the ledger is, in a form that is clear on any machine.
    pub fn place(&self) -> String {
        if !self.is_local() {
            return format!("{COORDINATORS}{}", self.to.join(","));
        }
        self.data_dir.place()
    }

    /// Whether the data directory on this machine is used.
    pub fn is_local(&self) -> bool {
        self.to.is_empty()
    }

    pub async fn source(&self) -> anyhow::Result<Source> {
        match self.named()? {
            Some(group) => Ok(Source::Running(group)),
            None => Source::of(&self.data_dir, self.credentials()).await,
        }
    }

    /// Like [`Target::source`], for commands that decide which objects in a base are this ledger's own.
    pub async fn owner(&self) -> anyhow::Result<Source> {
        let mut source = self.source().await?;
        if let Source::Offline(state) = &mut source {
            crate::copy::anticipate(state, &self.data_dir)?;
        }
        Ok(source)
    }

    pub fn has_ledger(&self) -> anyhow::Result<bool> {
        Ok(!self.is_local() || self.data_dir.holder()?.is_some() || self.data_dir.ledger().exists())
    }

    /// What the builds need from their bases; `None` if there is no ledger.
    pub async fn needs(&self) -> anyhow::Result<Option<Needs>> {
        if !self.has_ledger()? {
            return Ok(None);
        }
        self.owner().await?.needs().await.map(Some)
    }

    /// The search that `build` refers to, as described in [`Source::find`]. It must not be that of a table.
    pub async fn view(&self, build: Option<&str>) -> anyhow::Result<BuildView> {
        let mut source = self.source().await?;
        let id = source.find(build).await?;
        with_answer(source.view(&id).await?)
    }

    /// The group at the given addresses, or that of the coordinator that uses the data directory.
    pub async fn group(&self) -> anyhow::Result<LeaderClient> {
        if let Some(group) = self.named()? {
            return Ok(group);
        }
        let holder = self.data_dir.holder()?;
        let found = holder
            .map(|holder| holder.client(self.credentials()))
            .transpose()?;
        found.flatten().with_context(|| {
            format!(
                "no coordinator is using {}; start one with `imgcalc coordinator`, or name a running one with --to host:port",
                self.data_dir.0.display()
            )
})
    }

    fn named(&self) -> anyhow::Result<Option<LeaderClient>> {
        if self.to.is_empty() {
            return Ok(None);
        }
        Ok(Some(LeaderClient::new(&self.to, self.credentials.clone())?))
    }
}

/// Refuses the build of a table.
pub fn with_answer(view: BuildView) -> anyhow::Result<BuildView> {
    view.build
        .without_answer()
        .map_or(Ok(view), |why| Err(anyhow::Error::msg(why)))
}

/// Whether an option is on the command line, and not only in the environment.
fn is_typed(option: &str) -> bool {
    std::env::args_os().any(|word| word.to_string_lossy().split('=').next() == Some(option))
}
