//! Transfers objects and ranges, in pieces if they are too large for one request. Readers never see a
//! partly written object.

use super::limits::Limits;
use crate::base::meter::Meter;
use crate::base::object_version::ObjectVersion;
use bytes::{Bytes, BytesMut};
use futures::{StreamExt, TryStreamExt, stream};
use object_store::path::Path;
use object_store::{GetOptions, GetRange, GetResult, ObjectStore, ObjectStoreExt, Result};
use std::ops::Range;

/// Reads a whole object. If its length is not `expected`, returns the actual length instead.
pub(super) async fn read(
    store: &dyn ObjectStore,
    path: &Path,
    expected: Option<u64>,
    limits: &Limits,
    meter: &Meter,
) -> Result<std::result::Result<Bytes, u64>> {
    meter.request();
    let got = store.get(path).await?;
    let size = got.meta.size;
    if expected.is_some_and(|expected| expected != size) {
        return Ok(Err(size));
    }
    if size <= limits.request_bytes_max {
        return read_body(got, meter).await.map(Ok);
    }
    // Dropped before its body is transferred: the pieces use their own connections.
    let tag = got.meta.e_tag.clone();
    drop(got);
    read_pieces(store, path, 0..size, tag, limits, meter)
        .await
        .map(Ok)
}

/// Reads a range, or the part of it that exists. With a tag, the store refuses to serve any other content.
pub(super) async fn read_range(
    store: &dyn ObjectStore,
    path: &Path,
    range: Range<u64>,
    tag: Option<String>,
    limits: &Limits,
    meter: &Meter,
) -> Result<Bytes> {
    if range.end - range.start <= limits.request_bytes_max {
        return read_one(store, path, range, tag, meter).await;
    }
    if tag.is_some() {
        return read_pieces(store, path, range, tag, limits, meter).await;
    }
    meter.request();
    let meta = store.head(path).await?;
    let existing = range.start.min(meta.size)..range.end.min(meta.size);
    read_pieces(store, path, existing, meta.e_tag, limits, meter).await
}

/// Reads the last `bytes` bytes of an object (all of it if it is shorter) and its version. This takes one
/// request, or two on Azure, which cannot count from the end.
pub(super) async fn read_end(
    store: &dyn ObjectStore,
    path: &Path,
    bytes: u64,
    meter: &Meter,
) -> Result<(Bytes, ObjectVersion)> {
    let options = GetOptions {
        range: Some(GetRange::Suffix(bytes)),
        ..GetOptions::default()
    };
    meter.request();
    let got = match store.get_opts(path, options).await {
        Err(object_store::Error::NotSupported { .. }) => {
            let meta = store.head(path).await?;
            let options = GetOptions {
                range: (meta.size > bytes).then(|| GetRange::Bounded(meta.size - bytes..meta.size)),
                if_match: meta.e_tag,
                ..GetOptions::default()
            };
            meter.request();
            store.get_opts(path, options).await?
        }
        got => got?,
    };
    let version = ObjectVersion {
        length: got.meta.size,
        tag: got.meta.e_tag.clone(),
    };
    Ok((read_body(got, meter).await?, version))
}

/// Writes an object. A large one is sent in pieces that become visible together. After a failure, the pieces
/// already sent are deleted.
pub(super) async fn write(store: &dyn ObjectStore, path: &Path, bytes: Bytes, limits: &Limits) -> Result<()> {
    if bytes.len() as u64 <= limits.request_bytes_max {
        store.put(path, bytes.into()).await?;
        return Ok(());
    }
    let mut upload = store.put_multipart(path).await?;
    let pieces: Vec<_> = pieces(0..bytes.len() as u64, limits)
        .map(|piece| upload.put_part(bytes.slice(piece.start as usize..piece.end as usize).into()))
        .collect();
    let sent: Result<()> = stream::iter(pieces)
        .buffer_unordered(limits.pieces_at_once)
        .try_collect()
        .await;
    let done = match sent {
        Ok(()) => upload.complete().await.map(|_| ()),
        Err(error) => Err(error),
    };
    if done.is_err() {
        // Aborting fails if the upload completed but the response was lost, or if the store is unreachable. In
        // the second case, a lifecycle rule in the store must remove the pieces.
        let aborted = tokio::time::timeout(limits.request_max, upload.abort()).await;
        if !matches!(aborted, Ok(Ok(()))) {
            tracing::info!(key = path.as_ref(), "pieces of an upload may remain in the base");
        }
    }
    done
}

/// Reads pieces of one version of an object: the tag makes the store refuse to serve a newer version.
async fn read_pieces(
    store: &dyn ObjectStore,
    path: &Path,
    range: Range<u64>,
    tag: Option<String>,
    limits: &Limits,
    meter: &Meter,
) -> Result<Bytes> {
    let read = |piece: Range<u64>| read_one(store, path, piece, tag.clone(), meter);
    let pieces: Vec<Bytes> = stream::iter(pieces(range, limits).map(read))
        .buffered(limits.pieces_at_once)
        .try_collect()
        .await?;
    let mut whole = BytesMut::with_capacity(pieces.iter().map(Bytes::len).sum());
    pieces.iter().for_each(|piece| whole.extend_from_slice(piece));
    Ok(whole.freeze())
}

async fn read_one(
    store: &dyn ObjectStore,
    path: &Path,
    range: Range<u64>,
    tag: Option<String>,
    meter: &Meter,
) -> Result<Bytes> {
    let options = GetOptions {
        range: Some(GetRange::Bounded(range)),
        if_match: tag,
        ..GetOptions::default()
    };
    meter.request();
    read_body(store.get_opts(path, options).await?, meter).await
}

pub(super) async fn read_body(got: GetResult, meter: &Meter) -> Result<Bytes> {
    let bytes = got.bytes().await?;
    meter.read(bytes.len());
    Ok(bytes)
}

fn pieces(range: Range<u64>, limits: &Limits) -> impl Iterator<Item = Range<u64>> + use<> {
    let (end, step) = (range.end, limits.piece_bytes);
    (range.start..end)
        .step_by(step as usize)
        .map(move |start| start..(start + step).min(end))
}
