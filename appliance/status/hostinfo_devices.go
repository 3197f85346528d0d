package status

import (
	"slices"
	"sync/atomic"

	"github.com/moby/moby/api/types/system"

	"skep/exec/cdi"
	"skep/store/devicespec"
)

// devices is what a [Host] knows of its CDI files. Nothing watches them: they are read for each
// description and report that the node makes anyway.
type devices struct {
	files LastKnown[cdi.Files]
	// names are those of the last reading. Only the one reading that is under way uses them.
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

func discovered(files cdi.Files) (all []system.DeviceInfo) {
	for _, name := range files.Names {
		all = append(all, system.DeviceInfo{Source: devicespec.Driver, ID: name})
	}
	return all
}
