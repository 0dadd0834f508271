//! [`Bucket`]: the object store that `[remote]` names, with the few operations that a broker needs.

mod clouds;
mod connector;
mod crc_uploads;
mod credentials;
mod options;
#[cfg(test)]
mod tests;
mod transport;

use std::error::Error;
use std::ops::Range;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::{fs, io};

use bytes::Bytes;
use futures_util::{StreamExt, stream};
use klamm_config::{BucketUrl, Remote};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{GetOptions, ObjectStore, ObjectStoreExt};

use crc_uploads::CrcUploads;

pub use clouds::{endpoint_url, s3_credentials};
pub use object_store::aws::AwsCredentialProvider;
pub use transport::{code_and_explanation, upload_time};

/// What one of Azure's bulk deletions takes. Given more, `object_store` sends up to 20 such requests at once, and a slow
/// store finishes none of them in time.
const DELETIONS_AT_ONCE: usize = 256;

/// The result of a request.
pub type Result<T, E = BucketError> = std::result::Result<T, E>;

/// Each names the object.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BucketError {
    /// The store says that it has no such object.
    #[error("{0} is missing from the bucket")]
    Missing(String),
    /// The object isn't what was written, for this reason.
    #[error("{0} in the bucket can't be used: {1}")]
    Damaged(String, String),
    /// The request has failed, and may or may not have taken effect.
    #[error("{0}")]
    Unavailable(String),
}

/// Paths are relative to the prefix of `remote.url`. Clones are cheap.
#[derive(Clone)]
pub struct Bucket {
    store: Arc<dyn ObjectStore>,
    /// Only for S3.
    crc_uploads: Option<Arc<CrcUploads>>,
    directory: Option<PathBuf>,
}

impl Bucket {
    /// `None` if the config has no bucket. It contacts nobody. The error names the key that is wrong.
    pub fn open(config: &Remote) -> Result<Option<Bucket>, String> {
        Ok(match config.bucket_url().map_err(|it| it.to_string())? {
            None => None,
            Some(BucketUrl::Directory(path)) if path.starts_with("~") => {
                return Err(
                    "remote.url: only a shell understands ~, so write the whole path".into(),
                );
            }
            Some(BucketUrl::Directory(path)) => {
                Some(Bucket::in_directory(path).map_err(|error| {
                    format!("remote.url: can't use {}: {error}", path.display())
                })?)
            }
            Some(BucketUrl::Cloud(cloud, name, prefix)) => {
                let prefix = Path::parse(prefix).map_err(|error| format!("remote.url: {error}"))?;
                Some(clouds::open(cloud, name, prefix, config)?)
            }
        })
    }

    /// It needn't exist yet, so that a missing mount doesn't keep the broker from starting.
    fn in_directory(path: &std::path::Path) -> Result<Bucket, Box<dyn Error>> {
        let path = std::path::absolute(path)?;
        let (existing, resolved) = path
            .ancestors()
            .find_map(|it| Some((it, it.canonicalize().ok()?)))
            .ok_or("no such directory")?;
        let directory = resolved.join(path.strip_prefix(existing)?);
        let store = PrefixStore::new(
            LocalFileSystem::new().with_fsync(true),
            Path::from_absolute_path(&directory)?,
        );
        Ok(Bucket {
            store: Arc::new(store),
            crc_uploads: None,
            directory: Some(directory),
        })
    }

    /// In a directory, creates a folder that other users of the machine can't read.
    pub async fn create_private(&self, folder: &str) -> Result<()> {
        let create = |path| {
            fs::DirBuilder::new()
                .recursive(true)
                .mode(0o700)
                .create(path)
        };
        match &self.directory {
            Some(directory) => on_disk("create", directory.join(folder), create).await,
            None => Ok(()),
        }
    }

    /// Writes an object, which appears whole or not at all.
    pub async fn put(&self, path: &str, contents: Bytes) -> Result<()> {
        let (location, contents) = (path.into(), contents.into());
        let written = match &self.crc_uploads {
            Some(uploads) => uploads.put(&location, contents, &*self.store).await,
            None => self.store.put(&location, contents).await.map(drop),
        };
        written.map_err(unavailable("write", path))
    }

    /// Reads an object, or a part of it.
    pub async fn get(&self, path: &str, range: Option<Range<u64>>) -> Result<Bytes> {
        let options = GetOptions::new().with_range(range);
        let read = async {
            self.store
                .get_opts(&path.into(), options)
                .await?
                .bytes()
                .await
        };
        read.await.map_err(missing_or_unavailable("read", path))
    }

    /// Copies an object: within the store if that works. Not every store can copy, and not every file system has hard links.
    pub async fn copy(&self, from: &str, to: &str) -> Result<()> {
        match self.store.copy(&from.into(), &to.into()).await {
            Ok(()) => Ok(()),
            Err(_) => self.put(to, self.get(from, None).await?).await,
        }
    }

    /// The names and sizes of the objects directly in a folder. In a directory they include unfinished files, whose names
    /// end with `#` and a number.
    pub async fn list(&self, folder: &str) -> Result<Vec<(String, u64)>> {
        if let Some(directory) = &self.directory {
            return on_disk("list", directory.join(folder), files_in).await;
        }
        let listed = self.store.list_with_delimiter(Some(&folder.into())).await;
        let objects = listed
            .map_err(unavailable("list", folder))?
            .objects
            .into_iter();
        Ok(objects
            .filter_map(|it| Some((it.location.filename()?.into(), it.size)))
            .collect())
    }

    /// The names of the folders directly in a folder.
    pub async fn folders(&self, folder: &str) -> Result<Vec<String>> {
        let listed = self.store.list_with_delimiter(Some(&folder.into())).await;
        let folders = listed
            .map_err(unavailable("list", folder))?
            .common_prefixes
            .into_iter();
        Ok(folders
            .filter_map(|it| it.filename().map(String::from))
            .collect())
    }

    /// Deletes objects in a folder, unless they are gone already.
    pub async fn delete(&self, folder: &str, names: Vec<String>) -> Result<()> {
        if let Some(directory) = &self.directory {
            return on_disk("delete from", directory.join(folder), move |path| {
                remove_files(path, &names)
            })
            .await;
        }
        for names in names.chunks(DELETIONS_AT_ONCE) {
            let path_of = |name: &String| Ok(format!("{folder}/{name}").into());
            let paths = stream::iter(Vec::from_iter(names.iter().map(path_of)));
            let mut results = self.store.delete_stream(paths.boxed());
            while let Some(result) = results.next().await {
                match result {
                    Ok(_) | Err(object_store::Error::NotFound { .. }) => {}
                    Err(error) => return Err(unavailable("delete from", folder)(error)),
                }
            }
        }
        Ok(())
    }
}

/// `object_store` neither lists nor deletes the files that a crash has left unfinished.
async fn on_disk<T: Default + Send + 'static>(
    action: &str,
    path: PathBuf,
    job: impl FnOnce(PathBuf) -> io::Result<T> + Send + 'static,
) -> Result<T> {
    let context = format!("can't {action} {}", path.display());
    let done = tokio::task::spawn_blocking(move || unless_gone(job(path))).await;
    let done = done.unwrap_or_else(|panic| Err(panic.into()));
    done.map(Option::unwrap_or_default)
        .map_err(|error| BucketError::Unavailable(format!("{context}: {error}")))
}

fn files_in(directory: PathBuf) -> io::Result<Vec<(String, u64)>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let file = unless_gone(fs::metadata(entry.path()))?.filter(|it| it.is_file());
        files.extend(
            entry
                .file_name()
                .into_string()
                .ok()
                .zip(file.map(|it| it.len())),
        );
    }
    Ok(files)
}

fn remove_files(directory: PathBuf, names: &[String]) -> io::Result<()> {
    for name in names {
        unless_gone(fs::remove_file(directory.join(name)))?;
    }
    // It fails unless the directory is empty.
    _ = fs::remove_dir(directory);
    Ok(())
}

fn unless_gone<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

fn missing_or_unavailable<'a>(
    action: &'a str,
    path: &'a str,
) -> impl FnOnce(object_store::Error) -> BucketError + 'a {
    move |error| match error {
        object_store::Error::NotFound { .. } => BucketError::Missing(path.into()),
        error => unavailable(action, path)(error),
    }
}

/// The innermost cause. The others repeat the URL, whose query may have a token.
pub fn cause(error: &object_store::Error) -> &dyn Error {
    std::iter::successors(Some(error as &dyn Error), |&it| it.source())
        .last()
        .unwrap_or(error)
}

fn unavailable<'a>(
    action: &'a str,
    path: &'a str,
) -> impl FnOnce(object_store::Error) -> BucketError + 'a {
    move |error| {
        let cause = cause(&error);
        BucketError::Unavailable(format!("can't {action} /{path} in the bucket: {cause}"))
    }
}
