//! Writes an object that need not fit in memory.

use super::{Base, path};
use object_store::ObjectStoreExt;
use std::io::Read;

/// Below the 10,000 pieces that S3 allows.
const PIECES_MAX: u64 = 9000;

impl Base {
    /// Writes all of a stream of `bytes` bytes. If the stream fails, even at its end, nothing becomes visible.
    pub fn put_stream(&self, key: &str, stream: &mut dyn Read, bytes: u64) -> anyhow::Result<()> {
        let limits = &self.inner.limits;
        let mut next = |most: u64| {
            let mut piece = Vec::with_capacity(most.min(bytes) as usize);
            stream.take(most).read_to_end(&mut piece).map(|_| piece)
        };
        let Some(remote) = self
            .inner
            .remote
            .as_ref()
            .filter(|_| bytes > limits.request_bytes_max)
        else {
            return Ok(self.put_temporary(key, next(u64::MAX)?)?);
        };
        let path = path(key)?;
        let failed = |error| self.failed("write", key, error);
        let mut upload = self
            .wait(async || self.store().put_multipart(&path).await)
            .map_err(failed)?;
        // The stream may come from another store, so it is read outside this one's runtime.
        let mut send = || -> anyhow::Result<()> {
            loop {
                let mut pieces = Vec::new();
                for _ in 0..limits.pieces_at_once {
                    let piece = next(limits.piece_bytes.max(bytes.div_ceil(PIECES_MAX)))?;
                    pieces.extend((!piece.is_empty()).then(|| upload.put_part(piece.into())));
                }
                if pieces.is_empty() {
                    remote.runtime.block_on(upload.complete()).map_err(failed)?;
                    return Ok(());
                }
                remote
                    .runtime
                    .block_on(futures::future::try_join_all(pieces))
                    .map_err(failed)?;
            }
        };
        let sent = send();
        if sent.is_ok() {
            self.inner.meter.wrote(bytes);
        } else if remote.runtime.block_on(upload.abort()).is_err() {
            tracing::info!(key, "pieces of an upload may remain in the base");
        }
        sent
    }
}
