package keystore

import (
	"bytes"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"sync"

	"skep/admin/config"
	"skep/admin/osimage"
	"skep/appliance/boot/initctl"
	"skep/appliance/datadir"
	"skep/appliance/hostos"
	"skep/appliance/nodefile"
	"skep/pki/identity"
	"skep/pki/seal"
	"skep/store/durable"
)

// With autolock, a node's keystore opens only with the swarm's unlock key, which an operator normally enters after each
// start. This file avoids that where the node has a copy of the key: from its own previous process, or on a partition
// that the TPM protects.

// savedKeyPath holds a copy of the unlock key if the node file has "unlock: tpm", so that the node can unlock itself
// after a reboot. It is on the encrypted data partition, which only the TPM or the recovery key can open.
const savedKeyPath = osimage.LogDir + "/unlock-key"

// Open opens the keystore. If it is locked, Open tries the copies of the unlock key: first inherited, which the
// previous process passed on and may be nil, and then the one saved for "unlock: tpm". If neither works, it returns
// [identity.ErrLocked].
func Open(dir *datadir.Dir, file *config.Config, inherited seal.Secret) (*identity.Keystore, error) {
	keys, err := dir.OpenKeystore()
	if !errors.Is(err, identity.ErrLocked) {
		return keys, err
	}
	if inherited != nil {
		// A key that does not fit falls through to the next one. Other errors, such as I/O errors, are returned: the
		// key may still be right, and the next process tries it again.
		unlocked, err := identity.Unlock(dir.Path(), inherited)
		if !errors.Is(err, identity.ErrWrongKey) && !errors.Is(err, seal.ErrDamaged) {
			return unlocked, err
		}
	}
	if file.Unlock == config.ByTPM {
		if kept, _ := os.ReadFile(savedKeyPath); kept != nil {
			if unlocked, err := identity.Unlock(dir.Path(), kept); err == nil {
				return unlocked, nil
			}
		}
	}
	return nil, err // no copy works, so the node waits for an operator to enter the key
}

// KeySaver maintains the copy of the unlock key on the data partition, for "unlock: tpm" in the node file.
type KeySaver struct {
	Keys   *identity.Keystore
	File   *nodefile.File
	Logger *slog.Logger

	mu sync.Mutex // held while [savedKeyPath] changes
}

// Update writes or removes the copy, according to the current unlock key and node file.
func (k *KeySaver) Update() {
	f := hostos.Findings()
	if f.Disk == "" {
		return // only the OS image on a disk has a data partition
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	key := k.Keys.UnlockKey()
	wanted := key != nil && k.File.Config().Unlock == config.ByTPM
	var err error
	// Save the key only on a partition that the TPM protects. Anywhere else the copy would defeat autolock.
	keeps := wanted && hostos.OpensItself(f)
	// Tell the init process, whose watchdog avoids a reboot that would leave the node locked.
	initctl.NoteRebootLocks(key != nil && !keeps)
	if keeps {
		if kept, _ := os.ReadFile(savedKeyPath); bytes.Equal(kept, key) {
			return
		}
		if err = durable.ReplaceFile(savedKeyPath, key, 0o600); err == nil {
			k.Logger.Info("saved the unlock key on the encrypted data partition")
		}
	} else {
		// Removing it loses no data: at worst the next start waits for the operator's key.
		if err = os.Remove(savedKeyPath); errors.Is(err, fs.ErrNotExist) {
			err = nil
		}
	}
	if err != nil {
		k.Logger.Error("could not save or remove the copy of the unlock key for 'unlock: tpm'", "err", err)
	}
}
