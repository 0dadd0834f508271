//! [`Connector`]: a [`Source`] or [`Sink`] under the class name by which configs choose it.

use std::marker::PhantomData;

use async_trait::async_trait;

use crate::{
    ConfigError, Plugin, Properties, Result, Sandbox, Settings, Sink, Source, SourceOffsets,
    TaskContext, TopicPartition,
};

/// An entry in the list of connectors.
#[derive(Clone, Copy)]
#[non_exhaustive]
pub struct Connector {
    /// Its class name and its own keys.
    pub plugin: Plugin,
    /// Creates its tasks.
    pub direction: Direction,
    /// Whether it uses the files or ports of one machine, so that its tasks shouldn't move to another.
    pub is_local: bool,
    /// Whether a source continues exactly at its offsets. Otherwise `exactly.once.support=required` is refused.
    pub is_exactly_once: bool,
}

/// Whether a connector is a source or a sink.
#[derive(Clone, Copy)]
pub enum Direction {
    /// It writes to topics.
    Source(&'static dyn SourceFactory),
    /// It reads topics.
    Sink(&'static dyn SinkFactory),
}

impl Connector {
    /// A connector whose tasks are `S`.
    pub const fn source<S: Source>(plugin: Plugin) -> Connector {
        Connector {
            plugin,
            direction: Direction::Source(&Factory::<S>(PhantomData)),
            is_local: false,
            is_exactly_once: false,
        }
    }

    /// A connector whose tasks are `S`.
    pub const fn sink<S: Sink>(plugin: Plugin) -> Connector {
        Connector {
            plugin,
            direction: Direction::Sink(&Factory::<S>(PhantomData)),
            is_local: false,
            is_exactly_once: false,
        }
    }

    /// Sets [`Connector::is_local`].
    pub const fn local(self) -> Connector {
        Connector {
            is_local: true,
            ..self
        }
    }

    /// Sets [`Connector::is_exactly_once`].
    pub const fn exactly_once(self) -> Connector {
        Connector {
            is_exactly_once: true,
            ..self
        }
    }

    /// Calls [`Source::validate`] or [`Sink::validate`].
    pub async fn validate(&self, settings: &Settings, sandbox: &Sandbox) -> Vec<ConfigError> {
        match self.direction {
            Direction::Source(factory) => factory.validate(settings, sandbox).await,
            Direction::Sink(factory) => factory.validate(settings, sandbox).await,
        }
    }
}

/// The functions of a [`Source`] that need no task, for a runtime that doesn't know its type.
#[async_trait]
#[expect(missing_docs, reason = "Source has them")]
pub trait SourceFactory: Sync {
    async fn start(
        &self,
        settings: &Settings,
        offsets: SourceOffsets,
        context: TaskContext,
    ) -> Result<Box<dyn Source>>;
    async fn validate(&self, settings: &Settings, sandbox: &Sandbox) -> Vec<ConfigError>;
    fn tasks(&self, settings: &Settings) -> usize;
    fn check_offset(&self, partition: &Properties, offset: &Properties) -> Result<()>;
}

/// The functions of a [`Sink`] that need no task, for a runtime that doesn't know its type.
#[async_trait]
#[expect(missing_docs, reason = "Sink has them")]
pub trait SinkFactory: Sync {
    async fn start(&self, settings: &Settings, context: TaskContext) -> Result<Box<dyn Sink>>;
    async fn validate(&self, settings: &Settings, sandbox: &Sandbox) -> Vec<ConfigError>;
    async fn forget_offsets(
        &self,
        settings: &Settings,
        partitions: Option<&[TopicPartition]>,
        context: TaskContext,
    ) -> Result<()>;
}

struct Factory<Task>(PhantomData<fn() -> Task>);

#[async_trait]
impl<S: Source> SourceFactory for Factory<S> {
    async fn start(
        &self,
        settings: &Settings,
        offsets: SourceOffsets,
        context: TaskContext,
    ) -> Result<Box<dyn Source>> {
        Ok(Box::new(S::start(settings, offsets, context).await?))
    }

    async fn validate(&self, settings: &Settings, sandbox: &Sandbox) -> Vec<ConfigError> {
        S::validate(settings, sandbox).await
    }

    fn tasks(&self, settings: &Settings) -> usize {
        S::tasks(settings)
    }

    fn check_offset(&self, partition: &Properties, offset: &Properties) -> Result<()> {
        S::check_offset(partition, offset)
    }
}

#[async_trait]
impl<S: Sink> SinkFactory for Factory<S> {
    async fn start(&self, settings: &Settings, context: TaskContext) -> Result<Box<dyn Sink>> {
        Ok(Box::new(S::start(settings, context).await?))
    }

    async fn validate(&self, settings: &Settings, sandbox: &Sandbox) -> Vec<ConfigError> {
        S::validate(settings, sandbox).await
    }

    async fn forget_offsets(
        &self,
        settings: &Settings,
        partitions: Option<&[TopicPartition]>,
        context: TaskContext,
    ) -> Result<()> {
        S::forget_offsets(settings, partitions, context).await
    }
}
