//! `imgcalc peers`: shows and changes the members of a group of coordinators.

use crate::run::members::{add, change, leaders_view, peer, settled};
use crate::show::output::{self, ListOutput};
use comfy_table::Table;
use imgcalc_client::target::Target;
use imgcalc_coordinator::replica::{PeerId, Step};
use imgcalc_coordinator::view::{MemberView, Members};
use imgcalc_program::note;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    /// List the coordinators of a group: which one is the leader, which ones vote, and how much of the ledger each has.
    List {
        #[command(flatten)]
        output: ListOutput,
    },
    /// Add a coordinator that was started with `imgcalc coordinator --join`; waits until it has the whole ledger and votes.
    Add {
        /// Id and address of the new coordinator.
        #[arg(value_name = "ID=HOST:PORT", value_parser = peer)]
        peer: (PeerId, String),
        /// Remove this coordinator in the same step, so that the group decides nothing between the two changes.
        #[arg(long, value_name = "ID")]
        replace: Option<PeerId>,
    },
    /// Remove a coordinator permanently; its id is never used again.
    Remove {
        /// Id of the coordinator.
        peer: PeerId,
    },
}

pub(crate) async fn run(arguments: Args, target: &Target) -> anyhow::Result<()> {
    let group = target.group().await?;
    match arguments.verb {
        Verb::List { output } => {
            let members = leaders_view(&group).await?;
            output.print(&members, table)?;
            if !has_leader(&members) {
                note!(
                    "no leader is known; an election takes some seconds, and needs a majority of the voters"
                );
            }
            if members.changing {
                note!("a membership change is in progress");
            }
        }
        Verb::Add { peer, replace } => add(&group, peer, replace).await?,
        Verb::Remove { peer } => {
            change(&group, vec![Step::Remove { peer }]).await?;
            settled(&group).await?;
            note!("peer {peer} is no longer a member; stop its process");
        }
    }
    Ok(())
}

fn has_leader(members: &Members) -> bool {
    members.members.iter().any(|member| member.leads)
}

fn table(members: &Members) -> Table {
    let row = |member: &MemberView| {
        let status = match (member.leads, member.votes) {
            (true, _) => "leads",
            (false, true) if has_leader(members) => "follows",
            (false, true) => "votes",
            (false, false) => "learns",
        };
        let heard = match member.heard {
            None => "-",
            Some(true) => "yes",
            Some(false) => "no",
        };
        [
            member.id.to_string(),
            member.address.clone(),
            status.into(),
            heard.into(),
            member.entry.map_or("-".into(), |entry| entry.to_string()),
            member.format.map_or("-".into(), |format| format.to_string()),
        ]
    };
    let headings = "peer | address | state | heard from | >entry | >reads format";
    output::table(headings, members.members.iter().map(row))
}
