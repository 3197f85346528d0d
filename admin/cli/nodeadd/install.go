package nodeadd

import (
	"bytes"
	"context"
	_ "embed"
	"fmt"
	"path/filepath"
	"time"

	"skep/admin/cli/apiclient"
	"skep/store/pace"
)

//go:embed install.sh
var installScript string

// lockTimeout is enough for the unattended upgrades that a rented server runs after its first boot.
const lockTimeout = 15 * time.Minute

// choosePackage decides what to upload. An installed Skep is replaced only by a newer one that the user has named.
func (r *run) choosePackage(m *machine) error {
	s := m.server
	if s == nil && r.options.packagePath != "" {
		m.say("--package applies only to ssh:// machines; 'skep os update' updates the OS image")
	}
	if s == nil {
		return nil
	}
	p, err := choosePayload(r.options.packagePath, s.survey)
	if p.isThisBinary() {
		p.version = releaseNumber(r.cfg.Version)
	}
	if s.survey.is("binary") && r.options.packagePath == "" {
		if err == nil && p.whyKeep(s.survey, false) == "" {
			m.say("keeping Skep %s; to upgrade it to %s, add '--package %s'", s.survey.get("version"), p.version, p.path)
		}
		return nil
	}
	if err != nil {
		return err
	}
	if s.survey.is("binary") {
		if why := p.whyKeep(s.survey, s.survey.is("autolock") || r.swarm.state.autolock && m.facts.swarm.ControlAvailable); why != "" {
			m.say("keeping Skep %s, because %s", s.survey.get("version"), why)
			return nil
		}
		m.say("%s will replace Skep %s, which restarts the node but not its containers", filepath.Base(p.path), s.survey.get("version"))
	}
	s.upload = &p
	return nil
}

// install makes Skep run on a server, now and after each boot.
func (r *run) install(ctx context.Context, m *machine) error {
	if m.server == nil {
		return nil
	}
	if err := r.start(ctx, m); err != nil {
		return err
	}
	_, err := m.server.shell.Run(ctx, installScript, "link")
	return err
}

func (r *run) start(ctx context.Context, m *machine) error {
	s := m.server
	if s.upload == nil && s.survey.is("running") && !s.survey.is("staged") {
		return nil
	}
	start := "start"
	if s.upload != nil {
		if err := m.upload(ctx); err != nil {
			return fmt.Errorf("upload: %w", err)
		}
		if err := m.unpack(ctx); err != nil {
			return err
		}
		if s.upload.kind != "deb" { // that package restarts the node itself
			start = "restart"
		}
	}
	if _, err := s.shell.Run(ctx, installScript, "start", r.cfg.Unit, r.cfg.NodeFile, start); err != nil {
		return err
	}
	m.say("started skep.service")
	return m.attach(ctx, r.swarm.stored)
}

func (m *machine) upload(ctx context.Context) error {
	p := m.server.upload
	data, sum, err := p.read()
	if err != nil {
		return err
	}
	size := int64(len(data))
	m.say("uploading %s (%d MiB)", filepath.Base(p.path), size>>20)
	progress := apiclient.NewProgress(m.docker, m.name, size)
	defer progress.End()
	_, err = m.server.shell.Feed(ctx, progress.Reader(bytes.NewReader(data)), size, installScript, "receive", p.kind, sum)
	return err
}

// unpack installs the upload.
func (m *machine) unpack(ctx context.Context) error {
	step := func(args ...string) error {
		_, err := m.server.shell.Run(ctx, installScript, args...)
		return err
	}
	return installation{
		isLocked: func() bool { return step("locked", m.server.upload.kind) == nil },
		install:  func() error { return step(m.server.upload.kind) },
		waiting:  func() { m.say("waiting for another program to release the package manager's lock") },
	}.run(ctx)
}

// installation waits for the lock of dpkg or rpm, which both fail at once if another program holds it.
type installation struct {
	isLocked func() bool
	install  func() error
	// waiting is called before the first pause.
	waiting func()
}

func (i installation) run(ctx context.Context) error {
	deadline := time.Now().Add(lockTimeout)
	for attempt := 0; time.Now().Before(deadline); attempt++ {
		if !i.isLocked() {
			// Another program may take the lock between the test and the installation.
			if err := i.install(); err == nil || !i.isLocked() {
				return err
			}
		}
		if attempt == 0 {
			i.waiting()
		}
		if err := pace.Pause(ctx, time.Second); err != nil {
			return err
		}
	}
	return i.install() // its error names the holder of the lock
}
