package reexec

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"

	cfs "github.com/containerd/continuity/fs"
	"golang.org/x/sys/unix"
)

// mountRoot mounts the image's layers and the writable one at root.
func mountRoot(root string, r *Root) error {
	opts := overlayOptions(r.Lower, r.Upper, r.Work)
	if len(opts) >= os.Getpagesize() {
		// mount(2) takes one page: the layers get short names.
		var short []string
		for _, l := range r.Lower {
			d, err := os.Open(l)
			if err != nil {
				return fmt.Errorf("mount root file system: %w", err)
			}
			defer d.Close()
			short = append(short, "/proc/self/fd/"+strconv.Itoa(int(d.Fd())))
		}
		opts = overlayOptions(short, r.Upper, r.Work)
	}
	if err := unix.Mount("overlay", root, "overlay", 0, opts); err != nil {
		return fmt.Errorf("mount root file system: %w", err)
	}
	return nil
}

func overlayOptions(lower []string, upper, work string) string {
	escape := strings.NewReplacer(`\`, `\\`, `:`, `\:`, `,`, `\,`)
	var list []string
	for _, l := range lower {
		list = append(list, escape.Replace(l))
	}
	options := "lowerdir=" + strings.Join(list, ":")
	if upper == "" {
		return options
	}
	return options + ",upperdir=" + escape.Replace(upper) + ",workdir=" + escape.Replace(work)
}

func (c CopyUp) do(root string) error {
	if empty, err := isEmpty(c.Volume); err != nil || !empty {
		return err
	}
	r, err := os.Open(root)
	if err != nil {
		return fmt.Errorf("fill volume: %w", err)
	}
	defer r.Close()
	src, err := openIn(r, c.Target, unix.O_DIRECTORY)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("fill volume: %w", err)
	}
	defer src.Close()
	if err := cfs.CopyDir(c.Volume, "/proc/self/fd/"+strconv.Itoa(int(src.Fd()))+"/."); err != nil {
		return fmt.Errorf("fill volume from %s: %w", c.Target, err)
	}
	return nil
}

func isEmpty(dir string) (bool, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, unix.ENOTDIR) { // a subpath may be a file
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("look into volume: %w", err)
	}
	return len(entries) == 0, nil
}
