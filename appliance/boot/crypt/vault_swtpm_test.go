package crypt_test

import (
	"net"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/google/go-tpm/tpm2"
	"github.com/google/go-tpm/tpm2/transport"

	"skep/appliance/boot/crypt"
	"skep/store/needs"
)

// chip is a TPM that swtpm emulates. No resource manager frees what a user leaves in it.
type chip struct {
	transport.TPM
	t        *testing.T
	state    string
	powerOff func()
}

func newChip(t *testing.T) *chip {
	t.Helper()
	c := &chip{t: t, state: t.TempDir(), powerOff: func() {}}
	t.Cleanup(func() { c.powerOff() })
	c.restart()
	return c
}

// restart cuts the power, and starts the TPM as firmware does.
func (c *chip) restart() {
	c.t.Helper()
	c.powerOff()
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	vaultCheck(c.t, err)
	ours, theirs := os.NewFile(uintptr(pair[0]), "ours"), os.NewFile(uintptr(pair[1]), "theirs")
	defer func() { _, _ = ours.Close(), theirs.Close() }()
	conn, err := net.FileConn(ours)
	vaultCheck(c.t, err)
	cmd := exec.CommandContext(c.t.Context(), needs.Program(c.t, "swtpm"),
		"chardev", "--tpm2", "--fd", "3", "--tpmstate", "dir="+c.state, "--flags", "not-need-init,startup-clear")
	cmd.ExtraFiles = []*os.File{theirs}
	cmd.Stderr = os.Stderr
	vaultCheck(c.t, cmd.Start())
	c.TPM = transport.FromReadWriter(conn)
	c.powerOff = func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		_ = conn.Close()
	}
	c.measure(7, "Secure Boot is on")
}

func (c *chip) measure(pcr tpm2.TPMHandle, event string) {
	c.t.Helper()
	_, err := tpm2.PCREvent{
		PCRHandle: tpm2.AuthHandle{Handle: pcr, Auth: tpm2.PasswordAuth(nil)}, EventData: tpm2.TPM2BEvent{Buffer: []byte(event)},
	}.Execute(c)
	vaultCheck(c.t, err)
}

func (c *chip) open() (crypt.TPM, error) { return crypt.TPM{TPMCloser: c}, nil }

// Close fails the test if an object or a session is left in the TPM.
func (c *chip) Close() error {
	for _, kind := range []tpm2.TPMHT{tpm2.TPMHTTransient, tpm2.TPMHTHMACSession, tpm2.TPMHTPolicySession, tpm2.TPMHTPersistent} {
		handles, err := c.capability(tpm2.TPMCapHandles, uint32(kind)<<24).Handles()
		vaultCheck(c.t, err)
		if len(handles.Handle) > 0 {
			c.t.Errorf("left in the TPM: %x", handles.Handle)
		}
	}
	return nil
}

// failedTries returns the counter by which the TPM locks out dictionary attacks.
func (c *chip) failedTries() uint32 {
	properties, err := c.capability(tpm2.TPMCapTPMProperties, uint32(tpm2.TPMPTLockoutCounter)).TPMProperties()
	vaultCheck(c.t, err)
	return properties.TPMProperty[0].Value
}

func (c *chip) capability(kind tpm2.TPMCap, property uint32) *tpm2.TPMUCapabilities {
	answer, err := tpm2.GetCapability{Capability: kind, Property: property, PropertyCount: 1}.Execute(c)
	vaultCheck(c.t, err)
	return &answer.CapabilityData.Data
}
