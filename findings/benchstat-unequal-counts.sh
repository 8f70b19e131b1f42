#!/usr/bin/env bash
# benchstat (as of 2026-09-08): a significant change is no longer significant when the two files are
# swapped.
#
# Ten runs of a benchmark make 12 or 11 allocations per operation, and so do seven runs after a
# change.
#
# Guess: benchstat prints the same p-value for "old new" and "new old", namely the p-value of its
# Mann-Whitney test.
# Behavior: When there are ties and the files have different sample counts, the distribution is not
# symmetric. benchstat doubles the lower tail even if the results lie in the upper tail, as they do
# with "old new". The improvement is not significant: 16% of all the ways to split the 17 results
# separate the groups at least as much. Using the same -count for both files avoids the error.
#
#     old new: -8.33% (p=0.034 n=10+7)
#     new old: ~ (p=0.290 n=7+10)
#     all 19448 splits: p=0.162
set -euo pipefail
sed -n '/^#!/d; /^#/!q; s/^# \{0,1\}//p' "$0"
seen=$(sed -n 's/^#     //p' "$0")
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
export GOPATH=$dir/go GOFLAGS=-modcacherw GOWORK=off

cat >main.py <<'EOF'
from itertools import combinations

old, new = [12] * 8 + [11] * 2, [12] * 3 + [11] * 4
for name, results in ("old", old), ("new", new):
    with open(name, "w") as f:
        f.writelines(f"BenchmarkDecode 1000 {n} allocs/op\n" for n in results)

# With two values, the number of 12s in a group settles its rank sum.
results = old + new
expected = sum(n == 12 for n in results) * len(old) / len(results)


def distance(group):
    return abs(sum(n == 12 for n in group) - expected)


splits = [distance(group) for group in combinations(results, len(old))]
p = sum(d >= distance(old) for d in splits) / len(splits)
print(f"all {len(splits)} splits: p={p:.3f}")
EOF
go mod init finding
go get golang.org/x/perf/cmd/benchstat@v0.0.0-20260908200009-22c9c6c9d4da
exact=$(python3 main.py)
compare() { go run -trimpath golang.org/x/perf/cmd/benchstat "$@" | sed -n 's/^Decode.*% *\([-~].*)\).*/\1/p'; }
got="old new: $(compare old new)
new old: $(compare new old)
$exact"
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
