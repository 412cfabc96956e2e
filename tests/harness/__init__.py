"""What the tests, the benchmarks and the torture test share. See README.md."""
