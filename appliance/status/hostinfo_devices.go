package status

import (
	"slices"
	"sync/atomic"

	"github.com/moby/moby/api/types/system"

	"skep/exec/cdi"
	"skep/store/devicespec"
)

// devices tracks the node's CDI (Container Device Interface) files, which declare devices such as GPUs that
// containers can ask for. The files are not watched: they are read again whenever the node describes itself or
// reports its problems.
type devices struct {
	// files has the last reading, in case the disk hangs.
	files LastKnown[cdi.Files]
	// names are the devices of the last reading. They need no lock, because files runs one reading at a time.
	names   []string
	changed atomic.Pointer[func()]
}

// OnNewDevices has f called when a reading finds other devices than the one before. f must not block.
func (h *Host) OnNewDevices(f func()) { h.devices.changed.Store(&f) }

// Devices reads the node's CDI files.
func (h *Host) Devices() cdi.Files { return h.devices.files.Get(h.devices.read) }

func (d *devices) read() cdi.Files {
	files := cdi.Read(cdi.Dirs())
	if changed := d.changed.Load(); changed != nil && !slices.Equal(files.Names, d.names) {
		(*changed)()
	}
	d.names = files.Names
	return files
}

// discovered returns the devices in the form of "docker info".
func discovered(files cdi.Files) (all []system.DeviceInfo) {
	for _, name := range files.Names {
		all = append(all, system.DeviceInfo{Source: devicespec.Driver, ID: name})
	}
	return all
}
