"""Three nodes of Hamok compared with three of etcd, without and with network delay between the nodes."""
import contenders
from chart import Bar
from contenders import Run, median, ratio, thousands
from figures import expect

OPERATIONS = {"get": "Read", "set": "Write"}


def run_once(options, contender, cluster, kind, pipeline):
    node = contenders.target(options, cluster)
    revision = node.revision() if contender.protocol == "etcd" else None
    cpu_s = cluster.cpu_s()
    result = contenders.run_load(
        contenders.load_command(options, contender, kind, node.port, pipeline, options.run_seconds),
        options.run_seconds)
    contenders.await_finished(cluster)
    cpu_s, requests = cluster.cpu_s() - cpu_s, result["requests"] + contenders.CLIENTS * pipeline  # with the warm-up
    contenders.await_idle_disk(cluster)
    if revision is not None:
        expect("the number of new revisions", node.revision() - revision, requests if kind == "set" else 0)
    return Run(result["requests"] / result["seconds"], cpu_s * 1e6 / requests,
               client_share=result["cpu_s"] / result["seconds"])


def measure_etcd(options, report):
    rows, shares = [], []
    # With delay, only the unpipelined load is measured: it is the one that waits for round trips.
    for delayed, pipelines in ((False, [1, 16]), (True, [1])):
        hamok, etcd = pair = contenders.three_nodes(options, delayed)
        with contenders.running(options, pair) as clusters:
            for kind, pipeline in ((kind, pipeline) for kind in OPERATIONS for pipeline in pipelines):
                runs = contenders.alternate(options, pair,
                                            lambda one: run_once(options, one, clusters[one], kind, pipeline))
                rows.append([f"{options.delay_us / 1000:g} ms" if delayed else "none", OPERATIONS[kind], str(pipeline),
                             *(thousands(runs[one]) for one in pair), ratio(runs[hamok], runs[etcd]).text(1),
                             *(f"{median(runs[one], 'cpu_us'):.1f}" for one in pair)])
                print("  ".join(rows[-1]), flush=True)
                shares.append(median(runs[etcd], "client_share"))
                if not delayed:
                    report.chart.bars.append(Bar(etcd.name, kind.upper(), pipeline, median(runs[etcd], "rate")))
    name = etcd.name.split(",")[0]
    report.block("etcd", "Three nodes, compared with etcd",
                 ["Delay", "Operation", "Pipeline", "Hamok req/s", f"{name} req/s", "Ratio", "Hamok CPU µs",
                  f"{name} CPU µs"], rows,
                 f"The measured round trip with delay is {contenders.round_trip_ms(options):.2f} ms. "
                 f"Against etcd, the load generator used at most {max(shares):.0%} of one core.")
