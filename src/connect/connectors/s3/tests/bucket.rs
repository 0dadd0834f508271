//! A bucket in memory, at which tests can stop a task before and after each request.

use std::collections::BTreeMap;
use std::fmt;
use std::future::poll_fn;
use std::sync::Mutex;
use std::task::Poll;

use futures_util::stream::BoxStream;
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{
    CopyOptions, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
    ObjectStoreExt, PutMode, PutMultipartOptions, PutOptions, PutPayload, PutResult,
    Result as StoreResult,
};

use super::*;

#[derive(Clone, Debug, Default)]
pub struct Bucket {
    pub objects: Arc<InMemory>,
    pub ignores_conditions: bool,
    /// Writes below this directory are denied.
    pub denied: Arc<Mutex<Option<&'static str>>>,
}

impl Bucket {
    pub fn sink(&self, changes: &str, context: TaskContext) -> S3Sink {
        let settings = settings(changes);
        let store = Store {
            objects: Arc::new(self.clone()),
            is_conditional: settings.boolean("enable.conditional.writes"),
        };
        S3Sink::new(&settings, store, context).unwrap()
    }

    /// A task that has been given the partition, and where it starts.
    pub async fn open(&self, changes: &str, partition: &TopicPartition) -> (S3Sink, Option<i64>) {
        let mut sink = self.sink(changes, context());
        let positions = sink.open(std::slice::from_ref(partition)).await.unwrap();
        (sink, positions.get(partition).copied())
    }

    /// The paths and texts of all files but the journals.
    pub async fn files(&self) -> BTreeMap<String, String> {
        let objects: Vec<_> = self.objects.list(None).try_collect().await.unwrap();
        let mut files = BTreeMap::new();
        for path in objects.into_iter().map(|it| it.location) {
            if !path.as_ref().starts_with("_klamm/") {
                let bytes = self
                    .objects
                    .get(&path)
                    .await
                    .unwrap()
                    .bytes()
                    .await
                    .unwrap();
                files.insert(path.to_string(), String::from_utf8_lossy(&bytes).into());
            }
        }
        files
    }

    pub async fn paths(&self) -> Vec<String> {
        self.files().await.into_keys().collect()
    }
}

async fn with_pauses<T>(request: impl Future<Output = T>) -> T {
    let pause = || {
        let mut is_over = false;
        poll_fn(move |context| match std::mem::replace(&mut is_over, true) {
            true => Poll::Ready(()),
            false => {
                context.waker().wake_by_ref();
                Poll::Pending
            }
        })
    };
    pause().await;
    let response = request.await;
    pause().await;
    response
}

impl fmt::Display for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("bucket")
    }
}

#[async_trait]
impl ObjectStore for Bucket {
    async fn put_opts(
        &self,
        path: &Path,
        payload: PutPayload,
        mut options: PutOptions,
    ) -> StoreResult<PutResult> {
        if (self.denied.lock().unwrap()).is_some_and(|it| path.as_ref().starts_with(it)) {
            let source = Error::fatal("denied").into();
            return Err(object_store::Error::Generic { store: "", source });
        }
        if self.ignores_conditions {
            options.mode = PutMode::Overwrite;
        }
        with_pauses(self.objects.put_opts(path, payload, options)).await
    }

    async fn get_opts(&self, path: &Path, options: GetOptions) -> StoreResult<GetResult> {
        with_pauses(self.objects.get_opts(path, options)).await
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, StoreResult<ObjectMeta>> {
        self.objects.list(prefix)
    }

    async fn put_multipart_opts(
        &self,
        _: &Path,
        _: PutMultipartOptions,
    ) -> StoreResult<Box<dyn MultipartUpload>> {
        unreachable!("the sink uploads files whole")
    }

    fn delete_stream(
        &self,
        _: BoxStream<'static, StoreResult<Path>>,
    ) -> BoxStream<'static, StoreResult<Path>> {
        unreachable!("the sink deletes nothing")
    }

    async fn list_with_delimiter(&self, _: Option<&Path>) -> StoreResult<ListResult> {
        unreachable!("the sink lists recursively")
    }

    async fn copy_opts(&self, _: &Path, _: &Path, _: CopyOptions) -> StoreResult<()> {
        unreachable!("the sink copies nothing")
    }
}
