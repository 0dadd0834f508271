//! [`CrcUploads`]: uploads to S3 that a CRC-64 protects from damage, instead of the SHA-256 in their signatures. Without the
//! processor's SHA extensions, that would take most of an upload's CPU time.

use std::sync::OnceLock;

use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt, PutPayload, Result};

/// A store repeats this header in its response if it has verified it.
pub const CRC_HEADER: &str = "x-amz-checksum-crc64nvme";

/// The extension of such a response.
#[derive(Clone)]
pub struct CrcVerified;

pub struct CrcUploads {
    store: Box<dyn ObjectStore>,
    /// The first successful upload decides. Older stores ignore the header, or refuse it.
    is_supported: OnceLock<bool>,
}

impl CrcUploads {
    pub fn new(store: impl ObjectStore) -> CrcUploads {
        CrcUploads {
            store: Box::new(store),
            is_supported: OnceLock::new(),
        }
    }

    /// An object that the store hasn't verified is written again with the `signing` client.
    pub async fn put(
        &self,
        path: &Path,
        contents: PutPayload,
        signing: &dyn ObjectStore,
    ) -> Result<()> {
        let is_supported = self.is_supported.get().copied();
        if is_supported != Some(false) {
            match self.store.put(path, contents.clone()).await {
                Ok(written) if written.extensions.get::<CrcVerified>().is_some() => {
                    _ = self.is_supported.set(true);
                    return Ok(());
                }
                Err(error) if is_supported == Some(true) => return Err(error),
                _ => {}
            }
        }
        signing.put(path, contents).await?;
        _ = self.is_supported.set(false);
        Ok(())
    }
}
