package appliance

import (
	"context"
	"log/slog"

	"skep/admin/config"
	"skep/appliance/datadir"
	"skep/appliance/hostos"
	"skep/appliance/membership"
	"skep/appliance/nextboot"
	"skep/appliance/nodefile"
	"skep/appliance/status"
	"skep/exec/room"
	"skep/pki/identity"
)

// machine has what a node knows without its keystore: its file, its data directory, its disks and its system.
type machine struct {
	// cfg is the configuration that the process started with, file the one in effect.
	cfg    *config.Config
	file   *nodefile.File
	flaws  nodefile.Flaws
	logger *slog.Logger

	dir       *datadir.Dir
	preUnlock *identity.PreUnlockIdentity
	// lost names the damaged files that the node replaced at its start.
	lost     []string
	host     *status.Host
	links    machineLinks
	nextBoot *nextboot.Checker
	system   *hostos.System // nil unless the machine runs the OS image
	shutdown hostos.Shutdown
	disks    status.Disks
	// room deletes spare data from a disk that fills up, and growth foresees when that will not be enough.
	room   *room.Owner
	growth status.Growth
}

func (m *machine) openDir(context.Context) (err error) {
	if err = nextboot.CheckDataDir(m.cfg.DataDir); err != nil {
		return err
	}
	if m.dir, err = datadir.Open(m.cfg.DataDir); err != nil {
		return err
	}
	m.links.scope = m.dir.Scope()
	m.disks.DataDir = m.dir.Path()
	m.shutdown.SetAnnouncer(m.announceEnd)
	return nil
}

// openPreUnlock opens what the node needs to serve its operator before it is unlocked.
func (m *machine) openPreUnlock(context.Context) (err error) {
	if m.preUnlock, err = identity.OpenPreUnlock(m.dir.Path()); err != nil {
		return err
	}
	if lost := m.preUnlock.Lost(); lost != "" {
		m.logger.Warn("replaced a damaged file at startup", "lost", lost)
		m.lost = append(m.lost, lost)
	}
	m.showFingerprint()
	m.host, err = status.ReadHost(status.Build{Version: Version, Commit: Commit}, m.dir.Path(), m.cfg)
	return err
}

// addRemedy adds to the node's last error what the operator can do.
func (m *machine) addRemedy(err error) error {
	if m.dir == nil {
		return err
	}
	return membership.WayOut(err, m.dir.Join("raft"))
}

func (m *machine) logClose(part string, err error) {
	if err != nil {
		m.logger.Warn("could not close a component", "part", part, "err", err)
	}
}
