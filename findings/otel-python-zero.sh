#!/usr/bin/env bash
# opentelemetry-sdk 1.46.2 (Python): a single latency of 0 ms makes all later percentiles coarse.
#
# Every minute, a service records 100 latencies of 100 to 199 ms in an exponential histogram, which
# is exported once per minute. In one quiet minute, the only latency is 0 ms. A normal hour follows.
#
# Guess: The histogram counts the zero separately from its buckets, so the zero does not change any
# percentile.
# Behavior: An interval that contains only zeros gets a scale of 0, at which each bucket is twice as
# wide as the previous one. The cumulative histogram adopts the lowest scale that it encounters and
# keeps it until the process exits. The counts remain correct. The problem does not occur with delta
# temporality.
#
#     no zero: the median is between 149.0 and 149.8 ms
#     one zero: the median is between 128.0 and 256.0 ms
#     one zero, delta: the median is between 149.0 and 149.8 ms
set -euo pipefail
sed -n '/^#!/d; /^#/!q; s/^# \{0,1\}//p' "$0"
seen=$(sed -n 's/^#     //p' "$0")
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

cat >main.py <<'EOF'
from opentelemetry.sdk.metrics import Histogram, MeterProvider
from opentelemetry.sdk.metrics.export import AggregationTemporality, InMemoryMetricReader
from opentelemetry.sdk.metrics.view import ExponentialBucketHistogramAggregation, View


def run(name, quiet_minute, temporality):
    reader = InMemoryMetricReader(preferred_temporality={Histogram: temporality})
    view = View(instrument_name="latency", aggregation=ExponentialBucketHistogramAggregation())
    provider = MeterProvider([reader], views=[view], shutdown_on_exit=False)
    latency = provider.get_meter("finding").create_histogram("latency", unit="ms")
    minute = range(100, 200)
    for values in [minute, quiet_minute] + 60 * [minute]:
        for value in values:
            latency.record(value)
        data = reader.get_metrics_data()
    point = data.resource_metrics[0].scope_metrics[0].metrics[0].data.data_points[0]

    # Bucket i holds the values from base**i to base**(i+1).
    base = 2 ** 2**-point.scale
    left = point.count / 2 - point.zero_count
    for i, count in enumerate(point.positive.bucket_counts, point.positive.offset):
        left -= count
        if left <= 0:
            break
    print(f"{name}: the median is between {base**i:.1f} and {base**(i + 1):.1f} ms")


run("no zero", [], AggregationTemporality.CUMULATIVE)
run("one zero", [0], AggregationTemporality.CUMULATIVE)
run("one zero, delta", [0], AggregationTemporality.DELTA)
EOF
python3 -m venv python
python/bin/pip install --quiet --no-cache-dir opentelemetry-sdk==1.46.2
got=$(python/bin/python main.py)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
