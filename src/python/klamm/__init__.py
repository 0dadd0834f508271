"""Temporary Klamm brokers and clusters for tests. pytest gets them as `klamm_broker` and `klamm_cluster`."""

from ._cluster import Cluster, KlammError, Node, Settings

__all__ = ["Cluster", "KlammError", "Node", "Settings"]
