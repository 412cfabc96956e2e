"""Loads the harness into pytest. See README.md."""
pytest_plugins = ["harness.fixtures", "harness.selection", "harness.outcomes", "harness.criterion",
                  "harness.isolation"]
