package machine

import (
	"crypto/tls"
	"os"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/config"
	"skep/appliance/boot/initctl"
	"skep/appliance/boot/upgrade"
	"skep/appliance/hostos"
	"skep/pki"
	"skep/store/labelspec"
)

// showFingerprint puts the fingerprint of the machine key into the log, and on the console of the OS image.
func (m *Machine) showFingerprint() {
	if hostos.Findings().Locked {
		return // the real key is on the locked data partition
	}
	fingerprint := pki.MachineKeyOf(m.PreUnlock.MachineKey()).Fingerprint()
	m.Logger.Info("loaded the machine key", "fingerprint", fingerprint)
	if upgrade.OnImage() {
		_ = os.WriteFile(initctl.FingerprintFile, []byte(fingerprint), 0o600) // the log has it too
	}
}

// Describe returns the node's description, with the label from which clients learn the managers' keys.
func (m *Machine) Describe(info swarm.TLSInfo) swarm.NodeDescription {
	d := m.Host.Describe(info)
	delete(d.Engine.Labels, labelspec.MachineKey) // the node file cannot set it
	// Without admin.tls a manager uses the swarm's server CA. With other settings, its certificate has another key.
	if file := m.File.Config().Admin.TLS; file.ServerCA != "" || file == (config.TLS{}) {
		d.Engine.Labels[labelspec.MachineKey] = string(pki.MachineKeyOf(m.PreUnlock.MachineKey()))
	}
	return d
}

// Hosts returns the names by which clients may address the node over TCP: its host name, and admin.hosts from the
// node file.
func (m *Machine) Hosts() []string { return append([]string{m.Host.Name()}, m.Config.Admin.Hosts...) }

// OwnCertificate returns the self-signed certificate of the admin API, valid for all of the node's names and
// addresses. The node stores and reuses it, because clients pin it.
func (m *Machine) OwnCertificate() (tls.Certificate, error) {
	hosts := append(m.Hosts(), "localhost", "127.0.0.1")
	links, err := m.Links.List()
	if err != nil {
		return tls.Certificate{}, err
	}
	for _, l := range links {
		for _, a := range l.Addrs {
			hosts = append(hosts, a.String())
		}
	}
	return m.PreUnlock.Server(hosts, time.Now())
}
