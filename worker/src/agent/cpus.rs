//! Whether this process has the CPUs that its hardware class claims.

/// Warns if the scheduler, the container or the machine gives the workers fewer CPUs than they have threads.
pub(super) fn warn_if_too_few(threads: u16, devices: u16, workers: u16) {
    // This respects the CPU set and the quota of the control group.
    let cpus = std::thread::available_parallelism().map_or(usize::MAX, usize::from);
    if let Some(shortage) = shortage(threads, devices, workers, cpus) {
        tracing::warn!("{shortage}");
    }
}

fn shortage(threads: u16, devices: u16, workers: u16, cpus: usize) -> Option<String> {
    let needed = usize::from(threads) * usize::from(devices) * usize::from(workers);
    (cpus < needed).then(|| {
        format!(
            "--threads {threads}, --devices {devices} and --workers {workers} need {needed} CPUs, but this process may use only \
             {cpus}; its times will be too long for its hardware class, so request more CPUs or lower --threads"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_thread_of_every_device_and_worker_needs_a_cpu() {
        assert_eq!(shortage(4, 2, 3, 24), None);
        let warning = shortage(4, 2, 3, 23).unwrap();
        assert!(warning.contains("need 24 CPUs"), "{warning}");
    }
}
