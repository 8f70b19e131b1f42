package load

import (
	"cmp"
	"math"
	"slices"

	"raftlab/kv/setting"
)

// quotaScale is the denominator of sizePart.quota. Its product with any key index fits an int.
const quotaScale = 100_000_000

// A sizePart is one of the sizes of a load, or one range of sizes. Its Weight is its share of the
// operations.
type sizePart struct {
	SizeRange
	isLarge bool // it is Config.Large
	// ratio is its share of what the earlier parts leave, and quota is the same in units of 1/quotaScale.
	ratio float64
	quota int
}

// among returns how many the part takes of the first n numbers that the earlier parts leave.
func (p *sizePart) among(n int) int { return (n*p.quota + quotaScale - 1) / quotaScale }

// A sizeLayout deals the numbers from 0 out to the sizes of a load, as evenly as their shares allow.
// It gives each key its size, and each operation if the arrivals are even.
//
// The parts are in ascending order of their shares, and each takes the first number that the earlier
// ones leave. With as many keys as parts, each part therefore has one. Nothing depends on the number
// of keys, so a key keeps its size if a preload stops early or the load inserts more.
type sizeLayout []sizePart

func (c *Config) sizeLayout() sizeLayout {
	largeRatio := c.Large.ratio()
	size := setting.Size(c.Large.Size)
	parts := sizeLayout{{SizeRange: SizeRange{Min: size, Max: size, Weight: largeRatio}, isLarge: true}}
	small := c.SmallSizes()
	total := small.totalWeight()
	for _, r := range small {
		r.Weight *= (1 - largeRatio) / total
		parts = append(parts, sizePart{SizeRange: r})
	}
	parts = slices.DeleteFunc(parts, func(p sizePart) bool { return p.Weight == 0 })
	slices.SortStableFunc(parts, func(a, b sizePart) int { return cmp.Compare(a.Weight, b.Weight) })

	left := 0.0
	for i := range slices.Backward(parts) {
		p := &parts[i]
		left += p.Weight
		p.ratio = p.Weight / left
		p.quota = min(max(1, int(math.Round(p.ratio*quotaScale))), quotaScale/(len(parts)-i))
	}
	return parts
}

// locate returns the part that takes a number, and how many lower numbers it has taken.
func (l sizeLayout) locate(number int) (part, position int) {
	for ; ; part++ { // the last part takes all that is left
		position = l[part].among(number)
		if l[part].among(number+1) > position {
			return part, position
		}
		number -= position
	}
}

// number is the inverse of locate.
func (l sizeLayout) number(part, position int) int {
	if part < len(l)-1 {
		position = position * quotaScale / l[part].quota
	}
	for _, earlier := range slices.Backward(l[:part]) {
		position = ((position+1)*quotaScale - 1) / (quotaScale - earlier.quota)
	}
	return position
}

// count returns how many of the first n numbers a part takes.
func (l sizeLayout) count(part, n int) int {
	for i := range part {
		n -= l[i].among(n)
	}
	return l[part].among(n)
}

// sizeOf returns the size in bytes of the value with which a key is created.
//
// The first key of a range gets its middle, and the others lie in pairs around that, so that a few
// keys already have its mean. The multiples of the golden ratio spread the pairs evenly.
func (l sizeLayout) sizeOf(key int) int {
	const goldenRatio = 0x61c8864680b583eb // 2 less that ratio, times 2^64
	part, position := l.locate(key)
	offset := unitInterval(uint64((position+1)/2)*goldenRatio) / 2
	if position%2 == 0 {
		offset = -offset
	}
	return l[part].at(0.5 + offset)
}

// dataSize returns the expected total size in bytes of the values of the first keys.
func (l sizeLayout) dataSize(keys int) (bytes float64) {
	for _, p := range l {
		own := p.among(keys)
		bytes += float64(own) * p.mean()
		keys -= own
	}
	return bytes
}
