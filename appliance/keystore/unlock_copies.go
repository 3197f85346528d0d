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

// keptKey has the unlock key if the node file has "unlock: tpm". It is on the data partition,
// which only the TPM and the recovery key open.
const keptKey = osimage.LogDir + "/unlock-key"

// Open opens the keystore. If that is locked, it tries a copy of the unlock key: the one that the last
// process has handed over, which may be nil, and the one that is kept for "unlock: tpm".
func Open(dir *datadir.Dir, file *config.Config, handed seal.Secret) (*identity.Keystore, error) {
	keys, err := dir.OpenKeystore()
	if !errors.Is(err, identity.ErrLocked) {
		return keys, err
	}
	if handed != nil {
		// After an error of the disk the key may still be right, and the next process tries it again.
		unlocked, err := identity.Unlock(dir.Path(), handed)
		if !errors.Is(err, identity.ErrWrongKey) && !errors.Is(err, seal.ErrDamaged) {
			return unlocked, err
		}
	}
	if file.Unlock == config.ByTPM {
		if kept, _ := os.ReadFile(keptKey); kept != nil {
			if unlocked, err := identity.Unlock(dir.Path(), kept); err == nil {
				return unlocked, nil
			}
		}
	}
	return nil, err // without a key that fits, the node waits for the operator's
}

// Keeper keeps a copy of the unlock key on the data partition if the node file has "unlock: tpm".
type Keeper struct {
	Keys   *identity.Keystore
	File   *nodefile.File
	Logger *slog.Logger

	mu sync.Mutex // held while [keptKey] changes
}

// Update makes the copy follow the keystore and the node file.
func (k *Keeper) Update() {
	f := hostos.Findings()
	if f.Disk == "" {
		return // only the OS image on a disk has a data partition
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	key := k.Keys.UnlockKey()
	wanted := key != nil && k.File.Config().Unlock == config.ByTPM
	var err error
	// On a partition that the TPM does not protect, the copy would defeat the lock.
	keeps := wanted && hostos.OpensItself(f)
	initctl.NoteRebootLocks(key != nil && !keeps)
	if keeps {
		if kept, _ := os.ReadFile(keptKey); bytes.Equal(kept, key) {
			return
		}
		if err = durable.ReplaceFile(keptKey, key, 0o600); err == nil {
			k.Logger.Info("saved the unlock key on the encrypted data partition")
		}
	} else {
		// Removing it loses no data: at worst the next start waits for the operator's key.
		if err = os.Remove(keptKey); errors.Is(err, fs.ErrNotExist) {
			err = nil
		}
	}
	if err != nil {
		k.Logger.Error("could not save or remove the copy of the unlock key for 'unlock: tpm'", "err", err)
	}
}
