package hostos

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"skep/admin/config"
	"skep/appliance/boot/blockdev"
	"skep/appliance/boot/upgrade"
	"skep/store/pace"
)

// diskTimeout is how long the disk to install on may take to appear after the node has started.
const diskTimeout = 20 * time.Second

// InstallUnattended installs a system that runs from memory as the node file says, and restarts the
// machine. It never overwrites a disk that is not empty. A failure is a flaw.
func (s *System) InstallUnattended(ctx context.Context) error {
	f := Findings()
	if s.cfg.Install.Disk == "" || f.Disk != "" || f.NoData {
		return nil
	}
	if err := s.cfg.File.AwaitKept(ctx); err != nil { // the installation copies the stored file
		return err
	}
	err := install(ctx, s.cfg.Install, func(step string) { s.cfg.Logger.InfoContext(ctx, "installing", "step", step) })
	if err != nil {
		s.cfg.Flaws.Note(ctx, "install", fmt.Errorf("install: %w", err))
		return nil
	}
	_ = s.Restart(ctx) // or an operator has asked for that already
	return nil
}

func install(ctx context.Context, i config.Install, progress func(string)) error {
	if _, err := os.Stat(nodeFile); err != nil {
		return err // without its node file, nobody could reach the installed system
	}
	disk, err := blockdev.FindWhole(blockdev.List(), i.Disk)
	for end := time.Now().Add(diskTimeout); err != nil && time.Now().Before(end) && pace.Pause(ctx, time.Second) == nil; {
		disk, err = blockdev.FindWhole(blockdev.List(), i.Disk)
	}
	if err != nil {
		return err
	}
	if !disk.Empty() {
		return fmt.Errorf("disk %s is not empty; use 'skep os install --force' to overwrite it", disk.Name)
	}
	mount := filepath.Join(filepath.Dir(espMount), "install")
	if i.Image == "" {
		return upgrade.InstallFromMedium(ctx, upgrade.Unattended{Disk: disk.Name, NodeFile: nodeFile, Beside: besideNodeFile, Mount: mount}, progress)
	}
	return from(ctx, i.Image, nil, func(image io.Reader) error {
		return upgrade.Install(ctx, upgrade.Installation{
			Image: image, SHA256: i.SHA256, Disk: disk.Name, NodeFile: nodeFile, Beside: besideNodeFile, Mount: mount,
		}, progress)
	})
}
