//! The memory that this process may take, and what it has taken. All numbers are bytes.

use std::path::Path;
use std::sync::OnceLock;

/// Three quarters of the machine's or the container's memory, and at most half of the address space that `ulimit -v` allows.
pub fn allowed() -> u64 {
    static BYTES: OnceLock<u64> = OnceLock::new();
    *BYTES.get_or_init(|| allowed_below("/".as_ref()))
}

/// The resident memory of this process; 0 if that is not known.
pub fn resident() -> u64 {
    number("/proc/self/status".as_ref(), "VmRSS:").map_or(0, |kib| kib << 10)
}

fn allowed_below(root: &Path) -> u64 {
    let groups = std::fs::read_to_string(root.join("proc/self/cgroup")).unwrap_or_default();
    let mut limits = Vec::from_iter(number(&root.join("proc/meminfo"), "MemTotal:").map(|kib| kib << 10));
    for line in groups.lines() {
        // Version 2 of control groups names no controllers.
        let (mount, file, group) = match Vec::from_iter(line.splitn(3, ':'))[..] {
            [_, "", group] => ("sys/fs/cgroup", "memory.max", group),
            [_, controllers, group] if controllers.split(',').any(|name| name == "memory") => {
                ("sys/fs/cgroup/memory", "memory.limit_in_bytes", group)
            }
            _ => continue,
        };
        let groups = Path::new(group.trim_start_matches('/')).ancestors();
        limits.extend(groups.filter_map(|group| number(&root.join(mount).join(group).join(file), "")));
    }
    let addressable = number(&root.join("proc/self/limits"), "Max address space").map(|bytes| bytes / 2);
    let shares = limits.into_iter().map(|bytes| bytes / 4 * 3);
    shares.chain(addressable).min().unwrap_or(u64::MAX)
}

/// The number after this start of a line.
fn number(file: &Path, start: &str) -> Option<u64> {
    let text = std::fs::read_to_string(file).ok()?;
    let rest = text.lines().find_map(|line| line.strip_prefix(start))?;
    rest.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_limit_of_the_machine_and_of_both_kinds_of_control_groups_counts() {
        let root = tempfile::tempdir().unwrap();
        assert_eq!(allowed_below(root.path()), u64::MAX);
        for (file, text, allowed) in [
            ("proc/meminfo", "MemTotal: 8 kB\n", 6144),
            (
                "proc/self/cgroup",
                "5:cpu:/other\n4:blkio,memory:/old/job\n0::/new/job\n",
                6144,
            ),
            ("sys/fs/cgroup/new/job/memory.max", "max\n", 6144),
            ("sys/fs/cgroup/memory/other/memory.limit_in_bytes", "4\n", 6144),
            ("sys/fs/cgroup/new/memory.max", "4000\n", 3000),
            (
                "sys/fs/cgroup/memory/old/job/memory.limit_in_bytes",
                "2000\n",
                1500,
            ),
            // A container sees its own group at the top.
            ("sys/fs/cgroup/memory/memory.limit_in_bytes", "1000\n", 750),
            (
                "proc/self/limits",
                "Max address space  1000  unlimited  bytes\n",
                500,
            ),
        ] {
            let path = root.path().join(file);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
            assert_eq!(allowed_below(root.path()), allowed, "{file}");
        }
    }
}
