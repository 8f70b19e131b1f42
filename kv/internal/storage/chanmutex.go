package storage

// A chanMutex is a mutex built from a channel of capacity 1, for locks that are held across disk
// I/O. Under testing/synctest, a goroutine that waits for a sync.Mutex stops virtual time, whereas
// one that waits for a channel does not.
type chanMutex chan struct{}

func newChanMutex() chanMutex { return make(chanMutex, 1) }

func (m chanMutex) Lock()   { m <- struct{}{} }
func (m chanMutex) Unlock() { <-m }

func (m chanMutex) TryLock() bool {
	select {
	case m <- struct{}{}:
		return true
	default:
		return false
	}
}
