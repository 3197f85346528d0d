package boot

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"skep/admin/config"
	"skep/admin/osimage"
	"skep/appliance/boot/blockdev"
	"skep/appliance/boot/netsetup"
	"skep/appliance/boot/seed"
	"skep/store/pace"
)

// This file asks the sources of a node file, in order of precedence. Local sources (fw_cfg, the ISO, a cloud-init
// drive) are read before the network is up. Remote ones (VMware's guestinfo, a URL on the kernel command line, a
// cloud's metadata service) are read afterwards. What a source provides is a "seed"; see package seed.

const (
	// fetchTime is how long a machine without a node file waits for a server before it continues to boot.
	fetchTime = time.Minute
	// fetchPause is the time between two tries after that.
	fetchPause = 15 * time.Second
	// driveTimeout is how long to wait for a drive that the machine may not have at all.
	driveTimeout = 4 * time.Second
	dmiDir       = "/sys/class/dmi/id"
)

// offer appends the seed of a source to all, unless it is empty or the source has failed. It shows the
// source's error or warning as a problem.
func (nf *nodeFile) offer(all []seed.Offer, name string, s seed.Seed, err error) []seed.Offer {
	text := s.Warning
	if err != nil {
		text = err.Error()
	}
	if text != "" {
		nf.journal.log("%s: %s", name, text)
	}
	// User data without a node file, on a machine that has one, is meant for another program.
	concernsUs := s.NodeFile != nil || !nf.hasFile()
	if err != nil || concernsUs {
		nf.problems.set(name, text)
	}
	hasFiles := s.NodeFile != nil || s.Files != nil
	hasSettings := s.Hostname != "" || s.Network != nil
	if isEmpty := !hasFiles && !hasSettings; err != nil || isEmpty {
		return all
	}
	return append(all, seed.Offer{Seed: s})
}

// localOffers reads the sources that need no network, in order of precedence.
func (nf *nodeFile) localOffers(ctx context.Context) (all []seed.Offer) {
	nf.cloud = seed.Cloud{Platform: seed.Detect(os.DirFS(dmiDir)), Address: nf.args["skep.metadata"]}
	s, err := seed.FromFirmware()
	all = nf.offer(all, seed.FirmwareSource, s, err)
	if nf.args["skep.live"] == "1" {
		fromISO := nf.args["skep.iso"] == "1"
		if iso, ok := nf.hardware.awaitDevice(ctx, isISO, fromISO, diskTimeout); ok {
			s, err = readISO(iso)
			all = nf.offer(all, "ISO", s, err)
		} else if fromISO {
			nf.problems.set("ISO", "cannot find the CD or USB drive that the machine booted from, so any node file on it is ignored")
		}
	}
	offered := slices.ContainsFunc(all, offersNodeFile)
	hasOtherSource := offered || nf.hasFile() || nf.hasServer()
	// Waiting for a drive delays every boot, so wait only if the machine has used one before, or has no other source.
	expectsDrive := !hasOtherSource || seed.IsDrive(nf.origin.Source)
	if drive, ok := nf.hardware.awaitDevice(ctx, nf.isDrive, expectsDrive, driveTimeout); ok {
		s, err = readDrive(drive)
		before := len(all)
		all = nf.offer(all, "cloud-init drive", s, err)
		if len(all) > before {
			// OpenStack, and any cloud that also provides a drive, serves the same user data from its metadata
			// service. Containers must then be blocked from that service.
			all[before].Cloud = strings.EqualFold(drive.Label, "config-2") || nf.cloud.Platform != seed.None
		}
	}
	return all
}

func offersNodeFile(o seed.Offer) bool { return o.NodeFile != nil }

// hasServer reports whether a server may have a node file for the machine.
func (nf *nodeFile) hasServer() bool {
	return nf.cloud.Platform != seed.None || nf.args["skep.config"] != ""
}

func isISO(d blockdev.Device) bool { return d.Kind == "iso9660" && d.Label == "SWARM" }

// awaitDevice returns the first device of a kind. If one is expected, it waits for it: USB sticks and
// the virtual drives of management controllers appear seconds after their drivers.
func (hw *hardware) awaitDevice(ctx context.Context, is func(blockdev.Device) bool, expected bool, timeout time.Duration) (found blockdev.Device, ok bool) {
	if !expected {
		timeout = 0
	}
	err := hw.await(ctx, timeout, func() bool {
		devices := blockdev.List()
		i := slices.IndexFunc(devices, is)
		if i >= 0 {
			found = devices[i]
		}
		return i >= 0
	})
	return found, err == nil
}

func readISO(d blockdev.Device) (seed.Seed, error) {
	f, err := d.Open()
	if err != nil {
		return seed.Seed{}, err
	}
	defer func() { _ = f.Close() }()
	files, err := osimage.ReadISOFiles(f)
	s := seed.Seed{Source: "the ISO", Files: files}
	if text := files["swarm.yaml"]; !config.IsEmpty(text) {
		s.NodeFile = text
	}
	delete(files, "swarm.yaml")
	return s, err
}

// isDrive reports whether a device is a NoCloud drive, a config drive or Azure's provisioning disk.
func (nf *nodeFile) isDrive(d blockdev.Device) bool {
	if nf.cloud.Platform == seed.Azure && strings.HasPrefix(d.Name, "sr") {
		return true
	}
	hasKind := d.Kind == "iso9660" || d.Kind == "vfat"
	hasLabel := strings.EqualFold(d.Label, "cidata") || strings.EqualFold(d.Label, "config-2")
	return hasKind && hasLabel
}

func readDrive(d blockdev.Device) (seed.Seed, error) {
	const dir = "/run/skep/drive"
	err := os.MkdirAll(dir, 0o700)
	for _, kind := range []string{d.Kind, "udf"} {
		if err = unix.Mount(d.Path(), dir, kind, restrictedFlags|unix.MS_RDONLY, ""); err == nil {
			defer func() { _ = unix.Unmount(dir, 0) }()
			return seed.FromDrive(os.DirFS(dir))
		}
	}
	return seed.Seed{}, fmt.Errorf("mount %s: %w", d.Path(), err)
}

// fetch asks the remote sources. If the machine has no node file and a source does not respond, fetch retries for
// fetchTime. After that the boot continues, and awaitFile keeps trying in the background.
func (m *machine) fetch(ctx context.Context) error {
	if !m.file.hasServer() {
		return nil
	}
	offers, ok := m.remoteOffers(ctx)
	lacksFile := func() bool { return !ok && !m.file.hasFile() }
	for end := time.Now().Add(fetchTime); lacksFile() && time.Now().Before(end); {
		if pace.Pause(ctx, time.Second) != nil {
			break
		}
		offers, ok = m.remoteOffers(ctx)
	}
	err := m.file.accept(offers)
	m.file.chooseConfig()
	m.file.expectsFile = lacksFile()
	if m.file.expectsFile {
		go m.awaitFile(ctx) // until it is there
	}
	go m.reportReady(ctx) // until that has worked
	return errors.Join(err, m.net.apply(m.file.settingsOfFile()))
}

// remoteOffers asks the remote sources in order of precedence. ok reports whether all that were asked have responded.
func (m *machine) remoteOffers(ctx context.Context) (all []seed.Offer, ok bool) {
	ok = true
	ask := func(name string, source func() (seed.Seed, error)) {
		s, err := source()
		all = m.file.offer(all, name, s, err)
		ok = ok && err == nil
	}
	// A server is asked for the node file only if the operator has put none here, and no earlier source has one.
	wanted := func() bool {
		return m.file.origin.Open(m.file.hasFile()) && !slices.ContainsFunc(slices.Concat(m.file.offers, all), offersNodeFile)
	}
	if m.file.cloud.Platform == seed.VMware {
		ask("guestinfo", func() (seed.Seed, error) { return seed.FromVMware(ctx, seed.DialVMware) })
	}
	if url := m.args["skep.config"]; url != "" && wanted() {
		m.net.awaitNetwork(ctx)
		ask("skep.config", func() (seed.Seed, error) { return seed.FromURL(ctx, url, firstMAC()) })
	}
	complete := m.file.cfg.Hostname != "" && len(m.file.cfg.Network.Interfaces) > 0
	hasMetadata := m.file.cloud.Platform != seed.None && m.file.cloud.Platform != seed.VMware
	// If the node file specifies no host name or no network, the cloud provides them.
	if hasMetadata && (wanted() || !complete) {
		m.net.awaitNetwork(ctx)
		before := len(all)
		ask("metadata service", func() (seed.Seed, error) { return m.file.cloud.Fetch(ctx) })
		if len(all) > before {
			all[before].Cloud = true
		}
	}
	return all, ok
}

func firstMAC() string {
	if cards := netsetup.PhysicalCards(); len(cards) > 0 {
		return cards[0].MAC
	}
	return ""
}

// awaitFile keeps asking the servers, and reboots the machine once they respond. A reboot is needed because the node
// file may ask for encryption and disks, which are set up only at boot. It stops if an operator provides a file in
// the meantime.
func (m *machine) awaitFile(ctx context.Context) {
	for pace.Pause(ctx, fetchPause) == nil && !m.file.hasFile() {
		if _, ok := m.remoteOffers(ctx); ok {
			m.journal.log("the server with the node file now responds; rebooting to use the file")
			requestShutdown(unix.SIGTERM)
			return
		}
	}
}

// reportReady tells the cloud that the machine has booted, on platforms that wait for such a report, such as Azure.
// It retries until it succeeds.
func (m *machine) reportReady(ctx context.Context) {
	for {
		m.net.awaitNetwork(ctx)
		err := m.file.cloud.ReportReady(ctx)
		if err == nil {
			m.problems.set("cloud", "")
			return
		}
		m.problems.set("cloud", "cannot report to the cloud provider that the machine is ready: "+err.Error())
		if pace.Pause(ctx, fetchPause) != nil {
			return
		}
	}
}
