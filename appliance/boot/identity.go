package boot

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"skep/admin/osimage"
	"skep/store/durable"
)

const (
	// stateDir is where this process keeps its files.
	stateDir  = osimage.LogDir
	machineID = stateDir + "/machine-id"
	// leasedName stores the last host name that DHCP has sent.
	leasedName = stateDir + "/dhcp-hostname"
	// maxHostname is the length of the longest name that the kernel takes. DHCP may send one with a long domain.
	maxHostname = 64
)

// identify sets the machine ID and the host name. The ID is generated on the first boot, and kept on the data
// partition.
func (n *networking) identify(context.Context) (err error) {
	text, _ := os.ReadFile(machineID) // the first boot has none
	id := strings.TrimSpace(string(text))
	if _, decodeErr := hex.DecodeString(id); decodeErr != nil || len(id) != 32 {
		id = newID()
		if err = os.MkdirAll(stateDir, 0o700); err == nil {
			err = durable.ReplaceFile(machineID, []byte(id+"\n"), 0o444)
		}
	}
	n.mu.Lock()
	n.id = id
	n.mu.Unlock()
	return errors.Join(err, writeFile("/etc/machine-id", []byte(id+"\n"), 0o444), n.apply(n.currentSettings()))
}

// newID returns a random UUID of version 4 in the form of machine-id(5).
func newID() string {
	var b [16]byte
	rand.Read(b[:])         // never fails
	b[6] = b[6]&0x0f | 0x40 // the version
	b[8] = b[8]&0x3f | 0x80 // the variant
	return hex.EncodeToString(b[:])
}

// setHostnameLocked sets the host name. It uses the first that is available: the node file's, the cloud's or
// hypervisor's, the one from DHCP, or "skep-" and the start of the machine ID. The caller holds mu.
func (n *networking) setHostnameLocked() error {
	if n.id == "" {
		return nil // too early: the default needs the ID, so identify sets the name later
	}
	if name := cmp.Or(n.settings.Hostname, n.file.origin.Hostname); name != "" {
		return setHostname(name)
	}
	leased, err := rememberName(leasedName, n.network.Hostname())
	if err != nil {
		n.journal.log("save the host name: %v", err) // a full disk must not keep the node from starting
	}
	return setHostname(cmp.Or(leased, "skep-"+n.id[:8]))
}

// rememberName returns the host name that DHCP has sent, and saves it in file. If DHCP has sent none, it returns the
// saved one. The name must be stable, because placement constraints refer to it, and after a power failure the DHCP
// server may start later than this machine.
func rememberName(file, sent string) (string, error) {
	if len(sent) > maxHostname {
		sent, _, _ = strings.Cut(sent, ".")
	}
	text, _ := os.ReadFile(file) // missing if DHCP has never sent a name
	if last := strings.TrimSpace(string(text)); sent == "" || sent == last || len(sent) > maxHostname {
		return last, nil
	}
	return sent, durable.ReplaceFile(file, []byte(sent+"\n"), 0o644)
}

func setHostname(name string) error {
	hosts := fmt.Sprintf("127.0.0.1 localhost\n::1 localhost ip6-localhost ip6-loopback\n127.0.1.1 %s\n", name)
	return errors.Join(
		unix.Sethostname([]byte(name)),
		writeFile("/etc/hostname", []byte(name+"\n"), 0o644),
		writeFile("/etc/hosts", []byte(hosts), 0o644),
	)
}
