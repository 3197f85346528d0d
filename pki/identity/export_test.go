package identity

import "skep/pki/seal"

// AddDEK adds a new sealing key. The old ones still open what they sealed.
func (k *Keystore) AddDEK() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	next, fresh := k.state.clone(), seal.NewSecret()
	next.DEKs = append([]seal.Secret{fresh}, next.DEKs...)
	// Write it to the disk first: nothing may be sealed with a key that could be lost.
	if err := k.save(k.kek, next); err != nil {
		return err
	}
	k.ring.Rotate(fresh)
	return nil
}
