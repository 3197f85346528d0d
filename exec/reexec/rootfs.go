package reexec

import (
	"fmt"
	"os"
	"strconv"
	"strings"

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
