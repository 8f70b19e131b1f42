#!/usr/bin/env bash
# metrics-exporter-prometheus 0.19.0: a single request that times out raises the median from 1 to
# 14 ms.
#
# A Rust service records 999 latencies of 1 ms, followed by one of 10 s. The exporter computes
# quantiles from them for Prometheus.
#
# Guess: The median and the p99 stay at 1 ms, and only the maximum changes.
# Behavior: The exporter has 32,768 buckets, each 0.02% wide, which together span a factor of 700. A
# large value shifts that range upward, and every value below the range is clamped to its lower
# bound. The quantiles therefore become a 700th of the slowest request's latency. The minimum, the
# sum and the count remain correct, which hides the problem. With set_buckets, the exporter uses
# fixed buckets instead.
#
#     999 requests: minimum 1.00 ms, median 1.00 ms, p99 1.00 ms, maximum 1.00 ms
#     1000 requests: minimum 1.00 ms, median 14.25 ms, p99 14.25 ms, maximum 10000.00 ms
set -euo pipefail
sed -n '/^#!/d; /^#/!q; s/^# \{0,1\}//p' "$0"
seen=$(sed -n 's/^#     //p' "$0")
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
export CARGO_TARGET_DIR=$dir/target

cat >Cargo.toml <<'EOF'
[package]
name = "finding"
version = "0.1.0"
edition = "2021"

[dependencies]
metrics = "=0.25.1"
metrics-exporter-prometheus = { version = "=0.19.0", default-features = false }
EOF
mkdir src
cat >src/main.rs <<'EOF'
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};

fn show(handle: &PrometheusHandle) {
    let page = handle.render();
    let read = |name: &str| -> f64 {
        let line = page.lines().find(|line| line.starts_with(name)).unwrap();
        line.rsplit(' ').next().unwrap().parse().unwrap()
    };
    let ms = |q: &str| 1000.0 * read(&format!("latency_seconds{{quantile=\"{q}\"}}"));
    println!(
        "{} requests: minimum {:.2} ms, median {:.2} ms, p99 {:.2} ms, maximum {:.2} ms",
        read("latency_seconds_count"), ms("0"), ms("0.5"), ms("0.99"), ms("1")
    );
}

fn main() {
    let recorder = PrometheusBuilder::new().build_recorder();
    let handle = recorder.handle();
    metrics::with_local_recorder(&recorder, || {
        let latency = metrics::histogram!("latency_seconds");
        for _ in 0..999 {
            latency.record(0.001);
        }
        show(&handle);
        latency.record(10.0);
        show(&handle);
    });
}
EOF
got=$(cargo run --quiet)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
