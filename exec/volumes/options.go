package volumes

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/go-units"
	"golang.org/x/sys/unix"

	"skep/store/errkind"
)

// Mount has the arguments of mount(2) for a volume.
type Mount struct {
	Device, Type string
	Flags        uintptr
	// Data is the options for the file system itself.
	Data string
	// Host is the name or address of the server. Data needs its address as "addr=".
	Host string
	// Shared says that a second mount would be another, empty file system, so containers
	// must share one mount.
	Shared bool
	// Text describes device, type and options, without passwords.
	Text string
}

// inMemory are file systems without a device: each mount is a new one.
var inMemory = []string{"tmpfs", "ramfs", "hugetlbfs", "overlay"}

// parseOptions reads the options of the local driver: type, o, device and size.
// It returns nil for a volume that is a plain directory.
func parseOptions(opts map[string]string) (*Mount, error) {
	bad := func(format string, args ...any) (*Mount, error) {
		return nil, errkind.Errorf(errdefs.ErrInvalidArgument, format, args...)
	}
	for _, k := range slices.Sorted(maps.Keys(opts)) {
		if !slices.Contains([]string{"type", "o", "device", "size"}, k) {
			return bad("invalid option: %q", k)
		}
	}
	if text := opts["size"]; text != "" {
		size, err := units.RAMInBytes(text)
		if err != nil {
			return bad("invalid size %q: %v", text, err)
		}
		if size > 0 {
			return bad("quota size requested but no quota support: the size of a tmpfs is set with o=size=%s", text)
		}
	}
	kind, device, o := opts["type"], opts["device"], opts["o"]
	isPlainDirectory := kind == "" && device == "" && o == ""
	switch {
	case isPlainDirectory:
		return nil, nil //nolint:nilnil // no mount is an answer
	case device == "":
		return bad("missing required option: %q", "device")
	case kind == "":
		return bad("missing required option: %q", "type")
	}
	m := &Mount{Device: device, Type: kind, Shared: slices.Contains(inMemory, kind)}
	m.Text = device + " (type " + kind
	if o != "" {
		m.Text += ", options " + withoutPasswords(o)
	}
	m.Text += ")"
	if why := m.readFlags(o); why != "" {
		return bad("%s", why)
	}
	if why := m.findServer(); why != "" {
		return bad("%s", why)
	}
	return m, nil
}

// readFlags splits the options into flags of mount(2) and data for the file system. A later
// option overrides an earlier one.
func (m *Mount) readFlags(o string) (why string) {
	var data []string
	for opt := range strings.SplitSeq(o, ",") {
		f, ok := mountFlags[opt]
		switch {
		case slices.Contains(propagations, opt):
			return "mount propagation " + opt + " is not supported by this node: a container's volume mounts are private"
		case !ok && opt != "":
			data = append(data, opt)
		case f.clear:
			m.Flags &^= f.bits
		default:
			m.Flags |= f.bits
		}
	}
	m.Data = strings.Join(data, ",")
	if m.Flags&unix.MS_BIND != 0 && !strings.HasPrefix(m.Device, "/") {
		return "invalid device " + strconv.Quote(m.Device) + ": a bind mount needs an absolute path"
	}
	return ""
}

// findServer sets the server of a network file system: the kernel needs its address among the
// options, and looks up no names.
func (m *Mount) findServer() (why string) {
	switch m.Type {
	case "nfs", "nfs4":
		if host, _, found := strings.Cut(m.Device, ":/"); found {
			m.Host = strings.Trim(host, "[]")
		}
	case "cifs", "smb3":
		host, _, _ := strings.Cut(strings.TrimPrefix(m.Device, "//"), "/")
		if strings.Count(host, ":") == 1 {
			return "port not allowed in CIFS device URL, include 'port' in 'o='"
		}
		m.Host = strings.Trim(host, "[]")
	default:
		return ""
	}
	rest := strings.Split(m.Data, ",")
	rest = slices.DeleteFunc(rest, func(opt string) bool {
		k, v, _ := strings.Cut(opt, "=")
		namesServer := k == "addr" || k == "ip" && m.Type[:3] != "nfs" // CIFS also calls it ip
		if !namesServer {
			return false
		}
		m.Host = v
		return true
	})
	if m.Host == "" {
		return "missing server of the " + m.Type + " volume: specify it with o=addr=SERVER"
	}
	m.Data = strings.Join(rest, ",")
	return ""
}

// withoutPasswords hides the values of options that hold a secret.
func withoutPasswords(o string) string {
	list := strings.Split(o, ",")
	for i, opt := range list {
		k, _, found := strings.Cut(opt, "=")
		isSecret := strings.Contains(k, "pass") || strings.Contains(k, "secret") || strings.Contains(k, "key")
		if found && isSecret {
			list[i] = k + "=********"
		}
	}
	return strings.Join(list, ",")
}

var propagations = []string{"slave", "rslave", "shared", "rshared", "unbindable", "runbindable"}

// mountFlags are the options that are flags of mount(2). A volume's mount is always private.
var mountFlags = map[string]struct {
	clear bool
	bits  uintptr
}{
	"defaults": {}, "private": {}, "rprivate": {},
	"bind": {false, unix.MS_BIND}, "rbind": {false, unix.MS_BIND | unix.MS_REC},
	"ro": {false, unix.MS_RDONLY}, "rw": {true, unix.MS_RDONLY},
	"nosuid": {false, unix.MS_NOSUID}, "suid": {true, unix.MS_NOSUID},
	"nodev": {false, unix.MS_NODEV}, "dev": {true, unix.MS_NODEV},
	"noexec": {false, unix.MS_NOEXEC}, "exec": {true, unix.MS_NOEXEC},
	"sync": {false, unix.MS_SYNCHRONOUS}, "async": {true, unix.MS_SYNCHRONOUS},
	"dirsync": {false, unix.MS_DIRSYNC},
	"mand":    {false, unix.MS_MANDLOCK}, "nomand": {true, unix.MS_MANDLOCK},
	"noatime": {false, unix.MS_NOATIME}, "atime": {true, unix.MS_NOATIME},
	"nodiratime": {false, unix.MS_NODIRATIME}, "diratime": {true, unix.MS_NODIRATIME},
	"relatime": {false, unix.MS_RELATIME}, "norelatime": {true, unix.MS_RELATIME},
	"strictatime": {false, unix.MS_STRICTATIME}, "nostrictatime": {true, unix.MS_STRICTATIME},
}
