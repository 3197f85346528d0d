package identity

// InterceptWrites lets a simulation delay or fail the keystore's writes. before is called with the name of each file
// that is about to be written, and with "" before a file is removed. If it returns an error, the disk is not changed.
// InterceptWrites must be called before the keystore is shared.
func (k *Keystore) InterceptWrites(before func(name string) error) { k.intercept = before }

func (f directory) beforeWrite(name string) error {
	if f.intercept == nil {
		return nil
	}
	return f.intercept(name)
}

// mutex is a lock of capacity 1. The keystore holds it while it waits for the disk. Simulated time does not advance
// while a goroutine waits for a sync.Mutex, so with one of those a simulated pause of the disk would never end.
type mutex chan struct{}

func (m mutex) Lock()   { m <- struct{}{} }
func (m mutex) Unlock() { <-m }
