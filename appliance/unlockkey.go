package appliance

import (
	"bytes"
	"errors"
	"io/fs"
	"os"

	"skep/admin/config"
	"skep/admin/osimage/logs"
	"skep/appliance/boot/findings"
	"skep/appliance/nodefile"
	"skep/pki/identity"
	"skep/store/durable"
)

const (
	// handedKey is the file in the run directory in which a process that restarts for its node file
	// leaves the unlock key. It is in memory, and the next process removes it.
	handedKey = "unlock-key"
	// keptKey has the unlock key if the node file has "unlock: tpm". It is on the data partition,
	// which only the TPM and the recovery key open.
	keptKey = logs.Dir + "/unlock-key"
)

// openKeystore opens the keystore, with an unlock key that the node has if it is locked.
func (n *node) openKeystore() (*identity.Keystore, error) {
	handed, _ := os.ReadFile(n.dir.Join("run", handedKey)) // there is seldom one
	_ = os.Remove(n.dir.Join("run", handedKey))
	keys, err := n.dir.OpenKeystore()
	if !errors.Is(err, identity.ErrLocked) {
		return keys, err
	}
	if handed == nil && n.cfg.Unlock == config.ByTPM {
		handed, _ = os.ReadFile(keptKey)
	}
	if handed != nil {
		if unlocked, failed := identity.Unlock(n.dir.Path(), handed); failed == nil {
			return unlocked, nil
		}
	}
	return nil, err
}

// prepareRestart takes the node's last error, and returns [nodefile.ErrRestart] if the process is to
// start again. A change of the node file does not lock a manager.
func (n *node) prepareRestart(err error) error {
	if n.dir == nil { // another node may have the directory
		return err
	}
	err = n.file.Failed(err)
	if errors.Is(err, nodefile.ErrRestart) && n.keys != nil && n.keys.UnlockKey() != nil {
		_ = os.WriteFile(n.dir.Join("run", handedKey), n.keys.UnlockKey(), 0o600) // else the node waits for its key
	}
	return err
}

// keepUnlockKey makes [keptKey] follow the keystore and the node file.
func (n *node) keepUnlockKey() {
	f := machineFindings()
	if f.Disk == "" {
		return
	}
	n.keyFile.Lock()
	defer n.keyFile.Unlock()
	var err error
	if key := n.keys.UnlockKey(); key != nil && n.file.Config().Unlock == config.ByTPM && opensItself(f) {
		if kept, _ := os.ReadFile(keptKey); bytes.Equal(kept, key) {
			return
		}
		if err = durable.ReplaceFile(keptKey, key, 0o600); err == nil {
			n.logger.Info("kept the unlock key on the encrypted data partition")
		}
	} else if err = os.Remove(keptKey); errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if err != nil {
		n.logger.Error("could not keep the unlock key as the node file says", "err", err)
	}
}

func opensItself(f findings.Findings) bool { return f.Encryption == config.ByTPM && !f.NoData }
