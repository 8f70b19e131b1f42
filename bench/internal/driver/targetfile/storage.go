package targetfile

import (
	"raftlab/bench/internal/driver/service"
	"raftlab/bench/internal/results"
)

// storageText returns the value of ${storage}, before its own placeholders are replaced.
func (d *deployment) storageText() service.Text {
	if d.Durable {
		return d.config.Storage.WAL
	}
	return d.config.Storage.Memory
}

// chooseDataDir sets d.dataDir. Most stores always write files, so storage=memory puts them on a
// tmpfs if there is one.
func (d *deployment) chooseDataDir() {
	d.dataDir = d.Dir
	if d.Durable {
		return
	}
	if dir, err := results.CreateMemoryDir(); err == nil {
		d.memoryDir = dir
		d.dataDir = dir.Path
	}
}

// storageNotes says what the setting storage really does, if that is less than its name promises.
func (d *deployment) storageNotes() []string {
	name := d.file.Name
	c := d.config.Storage
	isDescribed := !c.Memory.IsZero() || !c.WAL.IsZero()
	onTmpfs := d.dataDir != d.Dir

	var note string
	switch {
	case d.Durable && (isDescribed || c.AlwaysFsync):
		return nil
	case d.Durable:
		note = "storage=wal only puts the files of " + name + " on disk; its target file doesn't say if it calls fsync"
	case c.AlwaysFsync && onTmpfs:
		note = name + " always calls fsync; storage=memory only puts its files on a tmpfs, where fsync is a no-op"
	case c.AlwaysFsync:
		note = name + " always calls fsync, and this machine has no tmpfs: writes wait for the disk despite storage=memory"
	case isDescribed, onTmpfs:
		return nil
	default:
		note = "storage=memory has no effect on " + name + ": this machine has no tmpfs, " +
			"and the target file doesn't say how to turn off fsync"
	}
	return []string{note}
}
