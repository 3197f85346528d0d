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

const (
	// fetchTime is how long a machine without a node file waits for a server before it goes on.
	fetchTime = time.Minute
	// fetchPause is the time between two tries after that.
	fetchPause = 15 * time.Second
	// driveTimeout is how long a machine waits for a drive that it may well not have.
	driveTimeout  = 4 * time.Second
	firmwareFacts = "/sys/class/dmi/id"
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

// localOffers returns what the sources have that need no network, in their order.
func (nf *nodeFile) localOffers(ctx context.Context) (all []seed.Offer) {
	nf.cloud = seed.Cloud{Platform: seed.Detect(os.DirFS(firmwareFacts)), Address: nf.args["skep.metadata"]}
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
	offered := slices.ContainsFunc(all, func(o seed.Offer) bool { return o.NodeFile != nil })
	hasOtherSource := offered || nf.hasFile() || nf.hasServer()
	// Waiting delays every start, so only a machine that has had a drive, or has nothing else, does.
	expectsDrive := !hasOtherSource || seed.IsDrive(nf.origin.Source)
	if drive, ok := nf.hardware.awaitDevice(ctx, nf.isDrive, expectsDrive, driveTimeout); ok {
		s, err = readDrive(drive)
		before := len(all)
		all = nf.offer(all, "cloud-init drive", s, err)
		if len(all) > before {
			// OpenStack, and a cloud that gives a drive too, serve the same user-data from their metadata
			// service, which must then be guarded.
			all[before].Cloud = strings.EqualFold(drive.Label, "config-2") || nf.cloud.Platform != seed.None
		}
	}
	return all
}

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
		if err = unix.Mount(d.Path(), dir, kind, safe|unix.MS_RDONLY, ""); err == nil {
			defer func() { _ = unix.Unmount(dir, 0) }()
			return seed.FromDrive(os.DirFS(dir))
		}
	}
	return seed.Seed{}, fmt.Errorf("mount %s: %w", d.Path(), err)
}

// fetch asks the sources that are servers. A machine that expects its node file from one and does
// not get it goes on asking, and restarts when it is there.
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
	return errors.Join(err, m.net.follow(m.file.settingsOfFile()))
}

// remoteOffers returns what the servers have, in their order, and whether all have answered.
func (m *machine) remoteOffers(ctx context.Context) (all []seed.Offer, ok bool) {
	ok = true
	ask := func(name string, source func() (seed.Seed, error)) {
		s, err := source()
		all = m.file.offer(all, name, s, err)
		ok = ok && err == nil
	}
	// A server is asked for the node file only if the operator has put none here, and no earlier source has one.
	wanted := func() bool {
		return m.file.origin.Open(m.file.hasFile()) && !slices.ContainsFunc(slices.Concat(m.file.offers, all), func(o seed.Offer) bool { return o.NodeFile != nil })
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
	// A node file that lacks the name or the network gets them from the cloud.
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

// awaitFile goes on asking the servers, and restarts the machine when they answer: the node file may ask
// for encryption and disks, which only a boot sets up. It ends if an operator provides a file meanwhile.
func (m *machine) awaitFile(ctx context.Context) {
	for pace.Pause(ctx, fetchPause) == nil && !m.file.hasFile() {
		if _, ok := m.remoteOffers(ctx); ok {
			m.journal.log("the server with the node file now responds; rebooting to use the file")
			requestEnd(unix.SIGTERM)
			return
		}
	}
}

// reportReady tells a platform that waits for it that the machine has started.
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
