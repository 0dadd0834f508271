"""Has Superset list the topics of tests/sql/clients/mod.rs, read one in SQL Lab, and chart it. Prints a row of the manual's table.

The argument is the port of a SQL worker. Superset runs in this process, and gets the requests that its pages would send.
"""

import os
import sys
from contextlib import redirect_stdout
from importlib.metadata import version
from pathlib import Path
from tempfile import TemporaryDirectory

CONFIG = """
SECRET_KEY = "only for this test"
WTF_CSRF_ENABLED = False
"""


def start():
    # Superset reads its settings when it is imported.
    from flask_migrate import upgrade
    from superset.app import create_app

    app = create_app()
    with app.app_context():
        upgrade()
        app.appbuilder.add_permissions(update_perms=True)
        users = app.appbuilder.sm
        users.sync_role_definitions()
        users.add_user("admin", "Test", "Admin", "admin@localhost", users.find_role("Admin"), "admin")
    return app.test_client()


def check(browser):
    def call(path, body=None):
        response = browser.open(f"/api/v1/{path}", method="POST" if body else "GET", json=body)
        assert response.status_code in (200, 201), f"{path}: {response.status} {response.text}"
        return response.json

    def same(got, expected):
        assert got == expected, f"{got!r} instead of {expected!r}"

    browser.post("/login/", data={"username": "admin", "password": "admin"})
    database = call("database/", {"database_name": "Klamm", "sqlalchemy_uri": f"postgresql://ana@127.0.0.1:{sys.argv[1]}/klamm"})["id"]
    tables = call(f"database/{database}/tables/?q=(schema_name:public)")["result"]
    same([table["value"] for table in tables], ["orders", "page-views"])
    columns = call(f"database/{database}/table_metadata/?name=orders&schema=public")["columns"]
    same([(column["name"], column["type"]) for column in columns[:2]], [("id", "BIGINT"), ("city", "TEXT")])
    rows = call("sqllab/execute/", {"database_id": database, "schema": "public", "sql": "SELECT id, city FROM orders ORDER BY id"})
    same(rows["data"], [{"id": 9, "city": "Oslo"}, {"id": 10, "city": "Bonn"}])

    dataset = call("dataset/", {"database": database, "schema": "public", "table_name": "orders"})["id"]
    revenue_by_day = {
        "columns": [{"columnType": "BASE_AXIS", "sqlExpression": "placed", "label": "placed", "timeGrain": "P1D"}],
        "metrics": [{"expressionType": "SIMPLE", "aggregate": "SUM", "column": {"column_name": "price"}, "label": "revenue"}],
        "filters": [{"col": "placed", "op": "TEMPORAL_RANGE", "val": "2026-01-01 : 2026-02-01"}],
    }
    [chart] = call("chart/data", {"datasource": {"id": dataset, "type": "table"}, "queries": [revenue_by_day]})["result"]
    same([point["revenue"] for point in chart["data"]], [19.5])


with TemporaryDirectory() as home, redirect_stdout(sys.stderr):
    Path(home, "config.py").write_text(CONFIG)
    os.environ |= {"SUPERSET_HOME": home, "SUPERSET_CONFIG_PATH": f"{home}/config.py"}
    check(start())
print(f"| Superset {version('apache-superset')} | SQL Lab, a dataset, a chart |")
