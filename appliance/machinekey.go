package appliance

import (
	"crypto/tls"
	"os"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/config"
	"skep/appliance/boot/initctl"
	"skep/appliance/boot/upgrade"
	"skep/appliance/hostos"
	"skep/pki"
	"skep/store/labelspec"
)

// apiIdentity returns the keys by which clients tell this machine from others with the same node file.
func (n *node) apiIdentity() admin.Identity {
	return admin.Identity{Key: n.machine.preUnlock.MachineKey(), NodeCertificate: func() *tls.Certificate {
		if !n.member.unlocked.Load() {
			return nil
		}
		cert, _, err := n.member.keys.State().TLS()
		if err != nil {
			return nil // the node is in no swarm
		}
		return &cert
	}}
}

// showFingerprint puts the fingerprint of the machine key into the log, and on the console of the OS image.
func (m *machine) showFingerprint() {
	if hostos.Findings().Locked {
		return // the real key is on the locked data partition
	}
	fingerprint := pki.MachineKeyOf(m.preUnlock.MachineKey()).Fingerprint()
	m.logger.Info("loaded the machine key", "fingerprint", fingerprint)
	if upgrade.OnImage() {
		_ = os.WriteFile(initctl.FingerprintFile, []byte(fingerprint), 0o600) // the log has it too
	}
}

// describe returns the node's description, with the label from which clients learn the managers' keys.
func (m *machine) describe(info swarm.TLSInfo) swarm.NodeDescription {
	d := m.host.Describe(info)
	delete(d.Engine.Labels, labelspec.MachineKey) // the node file cannot set it
	// Without admin.tls a manager uses the swarm's server CA. With other settings, its certificate has another key.
	if file := m.file.Config().Admin.TLS; file.ServerCA != "" || file == (config.TLS{}) {
		d.Engine.Labels[labelspec.MachineKey] = string(pki.MachineKeyOf(m.preUnlock.MachineKey()))
	}
	return d
}
