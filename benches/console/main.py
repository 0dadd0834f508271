"""The stages of run.sh. Each gets a new node, and prints its rows."""

import json
import random
import shutil
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterable
from functools import partial

from confluent_kafka import ConsumerGroupTopicPartitions, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from node import Node, background, start_node
from playwright.sync_api import Browser, BrowserContext, Page, sync_playwright
from tabs import record, replay

ROUNDS = 7
LISTED = 10_000
SEARCHED_BYTES = 200_000_000
CPU_SECONDS = 10
PAIRS = 40
REPLAY_SECONDS = 4
FILTERS = (
    "Quito",
    "key=order-0",
    "value=~Qui.o",
    "value.customer.city=Quito",
    "value.customer.city=~^Q",
    "value.customer.city=~.{5}",
)
TABS = (
    "",
    "",
    "topics",
    "topic?name=busy&live=1",
    "topic?name=busy&tab=traffic",
    "groups",
    "group?name=reader",
    "actors",
    "actors?tab=busiest",
    "actors?tab=requests",
)


def row(label: str, values: Iterable[float], digits: int = 0) -> None:
    values = sorted(values)
    median, low, high = (f"{it:.{digits}f}" for it in (statistics.median(values), values[0], values[-1]))
    print(f"| {label} | {median}{'' if low == high else f' ({low} to {high})'} |", flush=True)


def warm(measure: Callable[[], float]) -> list[float]:
    """The first round doesn't count."""
    return [measure() for _ in range(1 + ROUNDS)][1:]


def milliseconds(job: Callable[[], object]) -> float:
    began = time.perf_counter()
    job()
    return 1000 * (time.perf_counter() - began)


def new_page(browser: Browser) -> Page:
    """It has an empty cache."""
    page = browser.new_page()
    page.add_init_script("""window.frameWith = (text) => new Promise((resolve) => {
        const check = () => document.body?.textContent.includes(text) ? resolve(performance.now()) : requestAnimationFrame(check);
        check();
    })""")
    return page


def load_ms(browser: Browser, url: str, text: str) -> float:
    """From the start of the navigation to the first frame with this text."""
    with new_page(browser) as page:
        page.add_init_script(f"window.shown = frameWith({json.dumps(text)})")
        # The browser starts a new tab's processes in the background.
        time.sleep(1)
        page.goto(url)
        return float(page.evaluate("shown"))


def stage_page(node: Node, browser: Browser) -> None:
    node.run("topic create orders --partitions 6")
    row("the overview with an empty cache, ms", warm(lambda: load_ms(browser, f"{node.url}/console/", "orders")))
    producer = Producer({"bootstrap.servers": node.kafka, "linger.ms": 0})
    with new_page(browser) as page:
        page.goto(f"{node.url}/console/topic?name=orders&live=1")
        sizes = page.evaluate("performance.getEntries().map((it) => it.name.includes('/console/') && it.encodedBodySize)")
        row("its files, compressed, KB", [sum(sizes) / 1000])

        def show(text: str) -> None:
            producer.produce("orders", text)
            page.evaluate("(text) => frameWith(text)", text)

        delays = []
        for number in range(30):
            time.sleep(random.uniform(0.1, 0.5))
            delays.append(milliseconds(partial(show, f"record {number}.")))
        row("from sending a record until the live view has it, ms", delays[1:])
    producer.flush()


def orders(size: int) -> bytes:
    """Lines with a key and JSON of about this size. Only the oldest passes the filters."""
    item = '{"sku":"a-1042","cents":1990,"count":2}'
    items = ",".join([item] * ((size - 60) // (len(item) + 1)))
    return "".join(
        f'order-{n} {{"id":{n},"items":[{items}],"customer":{{"id":{n % 500},"city":"{"Oslo" if n else "Quito"}"}}}}\n'
        for n in range(SEARCHED_BYTES // size)
    ).encode()


def search(node: Node, topic: str, condition: str) -> None:
    found = node.api("records/search", {"topic": topic, "filters": [condition]})
    assert len(found["records"]) == 1 and found["cursor"] is None, found


def stage_search(node: Node, _: Browser) -> None:
    for size in (100, 1000):
        topic, lines = f"orders-{size}", orders(size)
        node.run(f"topic create {topic} --partitions 6")
        node.run(f"produce {topic} --key-separator \\x20", lines)
        jobs: dict[str, Callable[[], object]] = {f"`{it}`": partial(search, node, topic, it) for it in FILTERS}
        kcat = f"kcat -b {node.kafka} -t {topic} -C -e -q -X queued.min.messages=10000000 -X queued.max.messages.kbytes=1000000"
        grep = f"{kcat} -X fetch.wait.max.ms=10 | grep -c Quito"
        jobs["kcat and grep instead"] = partial(subprocess.check_output, grep, shell=True)
        for label, job in jobs.items():
            row(f"search, {size} B: {label}, MB/s", (len(lines) / 1000 / ms for ms in warm(partial(milliseconds, job))))


def load(node: Node, options: str) -> list[str]:
    return node.command(f"perf produce --topic busy --partitions 6 --records 1000000000 --warm-up 0 {options}")


def open_tabs(node: Node, browser: Browser) -> BrowserContext:
    window = browser.new_context()
    for address in TABS:
        window.new_page().goto(f"{node.url}/console/{address}")
    window.pages[0].wait_for_timeout(2000)
    return window


def create_busy_topic(node: Node) -> None:
    node.run("topic create busy --partitions 6")
    node.run("group reset reader --topic busy --to-earliest --execute")


def stage_tabs(node: Node, browser: Browser) -> None:
    create_busy_topic(node)
    row("an idle node with its history: CPU, % of a core", [node.cpu_percent(CPU_SECONDS)], 2)
    without, with_tabs = [], []
    with background(load(node, "--record-size 1000 --rate 10000")):
        for _ in range(3):
            time.sleep(2)
            without.append(node.cpu_percent(CPU_SECONDS))
            with open_tabs(node, browser):
                with_tabs.append(node.cpu_percent(CPU_SECONDS))
    row("a node that takes 10 MB/s: CPU, % of a core", without, 1)
    row("the same with ten open tabs", with_tabs, 1)


def stage_throughput(node: Node, browser: Browser) -> None:
    create_busy_topic(node)
    with background(load(node, "--rate 10000")), open_tabs(node, browser) as window:
        requests = record(window, node, REPLAY_SECONDS)

    def records_per_second(has_tabs: bool) -> float:
        ends = partial(node.api, "records/search", {"topic": "busy", "limit": 0})
        began, before = time.monotonic(), ends()["newer"]
        replay(requests if has_tabs else [], node, before)
        time.sleep(max(0, began + REPLAY_SECONDS - time.monotonic()))
        seconds, after = time.monotonic() - began, ends()["newer"]
        return sum(int(new[2]) - int(old[2]) for old, new in zip(before["ranges"], after["ranges"], strict=True)) / seconds

    with background(load(node, "--batch-records 1 --record-size 10 --acks 1 --producers 2 --in-flight 64")):
        records_per_second(has_tabs=True)
        orders = [(False, True), (True, False)] * (PAIRS // 2)
        pairs = [{has_tabs: records_per_second(has_tabs) for has_tabs in order} for order in orders]
    row("a saturated node: thousand requests/s", (it[False] / 1000 for it in pairs))
    losses = [100 * (it[False] - it[True]) / statistics.mean(it.values()) for it in pairs]
    error = 2 * statistics.stdev(losses) / PAIRS**0.5
    label = f"lost to ten tabs, which send {len(requests) / REPLAY_SECONDS:.0f} requests/s, %"
    print(f"| {label} | {statistics.mean(losses):.1f} ± {error:.1f} |", flush=True)


def stage_lists(node: Node, browser: Browser) -> None:
    config = {"bootstrap.servers": node.kafka, "log_level": 0}
    admin = AdminClient(config)
    for first in range(0, LISTED, 1000):
        names = [f"name-{number}" for number in range(first, first + 1000)]
        for created in admin.create_topics([NewTopic(name, 1) for name in names]).values():
            created.result()
        for name in names:
            admin.alter_consumer_group_offsets([ConsumerGroupTopicPartitions(name, [TopicPartition(name, 0, 0)])])[name].result()
        producer = Producer(config)
        for number, name in enumerate(names):
            for _ in range(number % 10):
                producer.produce(name, "unread")
        producer.flush()
    # Until the lags have been sampled.
    time.sleep(35)
    for path in ("topics", "topics?sort=size", "groups", "groups?by_lag=true", "groups?topic=name-9"):
        assert node.api(path)["total"] == (1 if "topic=" in path else LISTED)
        row(f"10,000 topics and groups: `{path}`, ms", warm(partial(milliseconds, partial(node.api, path))))
    row("`klamm group list`, with all current lags, ms", warm(lambda: milliseconds(lambda: node.run("group list --details"))))
    row("librdkafka lists only the topics, ms", warm(lambda: milliseconds(admin.list_topics)))
    row("librdkafka lists only the groups, ms", warm(lambda: milliseconds(lambda: admin.list_consumer_groups().result())))
    row("the page of groups with an empty cache, ms", warm(lambda: load_ms(browser, f"{node.url}/console/groups", "name-0")))
    row("that node idle, with its history: CPU, % of a core", [node.cpu_percent(6 * CPU_SECONDS)], 2)


STAGES = {"page": stage_page, "search": stage_search, "tabs": stage_tabs, "throughput": stage_throughput, "lists": stage_lists}

if __name__ == "__main__":
    print("| | Median and range |\n|---|---|")
    with sync_playwright() as playwright:
        chromium = playwright.chromium.launch(executable_path=shutil.which("chromium"))
        for stage in sys.argv[1:] or STAGES:
            with start_node() as started:
                STAGES[stage](started, chromium)
