package load

import "slices"

// Class is the unit in which a load is recorded: a type of operation and, for puts and gets, the size
// of their values. In a load without large values, all puts and gets are small.
type Class uint8

// The classes of operations.
const (
	SmallPut Class = iota
	SmallGet
	LargePut
	LargeGet
	RangeScan
	Insert
	ReadModifyWrite
	numClasses
)

// AllClasses lists all classes. It must not be modified.
var AllClasses = []Class{SmallPut, SmallGet, LargePut, LargeGet, RangeScan, Insert, ReadModifyWrite}

// classOf returns the class of a put or a get.
func classOf(kind Kind, large bool) Class {
	if large {
		return LargePut + Class(kind)
	}
	return SmallPut + Class(kind)
}

// small returns the class of the same type of operation with a small value.
func (c Class) small() Class {
	if c == LargePut || c == LargeGet {
		return c - LargePut + SmallPut
	}
	return c
}

func (op *Op) class() Class {
	switch {
	case op.Kind == Scan:
		return RangeScan
	case op.Insert:
		return Insert
	case op.followsGet:
		return ReadModifyWrite
	}
	return classOf(op.Kind, op.Large)
}

// classTags returns the .hlog tag of each class, or "" for those that the load does not record.
func (c *Config) classTags() [numClasses]string {
	tags := [numClasses]string{SmallPut: "put", SmallGet: "get"}
	if c.Large.Size > 0 {
		tags = [numClasses]string{SmallPut: "small-put", SmallGet: "small-get", LargePut: "large-put", LargeGet: "large-get"}
	}
	if c.ScanRatio > 0 {
		tags[RangeScan] = "scan"
	}
	if c.InsertRatio > 0 {
		tags[Insert] = "insert"
	}
	if c.RMWRatio > 0 {
		tags[ReadModifyWrite] = "rmw"
	}
	return tags
}

// classShares returns the expected fraction of the operations that belong to each class.
func (c *Config) classShares() [numClasses]float64 {
	large := c.Large.ratio()
	return [numClasses]float64{
		SmallPut:        c.PutRatio() * (1 - large),
		SmallGet:        c.ReadRatio * (1 - large),
		LargePut:        c.PutRatio() * large,
		LargeGet:        c.ReadRatio * large,
		RangeScan:       c.ScanRatio,
		Insert:          c.InsertRatio,
		ReadModifyWrite: c.RMWRatio,
	}
}

// Has reports whether the load includes operations of a class.
func (c *Config) Has(class Class) bool { return c.classShares()[class] > 0 }

// A typeShare is a type of operation, as the class of its small values, with its fraction of the operations.
type typeShare struct {
	class Class
	share float64
}

// types returns the types of operations that the load has.
func (c *Config) types() []typeShare {
	all := []typeShare{
		{class: Insert, share: c.InsertRatio},
		{class: SmallGet, share: c.ReadRatio},
		{class: RangeScan, share: c.ScanRatio},
		{class: ReadModifyWrite, share: c.RMWRatio},
		{class: SmallPut, share: c.PutRatio()},
	}
	return slices.DeleteFunc(all, func(t typeShare) bool { return t.share <= 0 })
}

// TypeCount returns how many types of operations the load has, such as puts and gets.
func (c *Config) TypeCount() int { return len(c.types()) }

// PutRatio returns the fraction of operations that are plain puts, which is what the other ratios
// leave. It is negative if they add up to more than 1.
func (c *Config) PutRatio() float64 {
	const roundingError = 1e-9
	rest := 1 - c.ReadRatio - c.ScanRatio - c.InsertRatio - c.RMWRatio
	if rest > -roundingError && rest < roundingError {
		return 0
	}
	return rest
}

// Writes reports whether the load includes puts, inserts or read-modify-writes.
func (c *Config) Writes() bool { return c.PutRatio() > 0 || c.InsertRatio > 0 || c.RMWRatio > 0 }

// Reads reports whether the load includes gets, scans or read-modify-writes.
func (c *Config) Reads() bool { return c.ReadRatio > 0 || c.ScanRatio > 0 || c.RMWRatio > 0 }

// HasOnlyPutsAndGets reports whether the load has no scans, inserts or read-modify-writes.
func (c *Config) HasOnlyPutsAndGets() bool { return c.ScanRatio+c.InsertRatio+c.RMWRatio == 0 }
