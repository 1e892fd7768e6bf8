//! Credentials from a metadata or token service, used when the settings contain none. Errors from this service are
//! distinguished from those of an unresponsive store, so that missing credentials do not cause minutes of retries.

use futures::FutureExt;
use futures::future::BoxFuture;
use object_store::aws::{AwsCredential, AwsCredentialProvider};
use object_store::{CredentialProvider, Error as StoreError};
use std::sync::Arc;

/// Wraps another provider and marks its errors with [`NoCredentials`].
#[derive(Debug)]
pub(super) struct MarkingProvider {
    pub provider: AwsCredentialProvider,
    /// The settings that specify the service. `None` for this machine's metadata service.
    pub from: Option<String>,
}

/// Appears in the cause chain of any request error that is due to missing credentials.
#[derive(Debug, thiserror::Error)]
#[error("no credentials: {error}")]
pub(super) struct NoCredentials {
    pub from: Option<String>,
    #[source]
    pub error: StoreError,
}

impl CredentialProvider for MarkingProvider {
    type Credential = AwsCredential;

    // Written by hand as the trait's `async_trait` macro would expand it.
    fn get_credential<'s, 'f>(&'s self) -> BoxFuture<'f, object_store::Result<Arc<AwsCredential>>>
    where
        's: 'f,
        Self: 'f,
    {
        async {
            let marked = |error| StoreError::Generic {
                store: "S3",
                source: Box::new(NoCredentials {
                    from: self.from.clone(),
                    error,
                }),
            };
            self.provider.get_credential().await.map_err(marked)
        }
        .boxed()
    }
}
