package labelspec

import (
	"encoding/json"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/container"
)

// device parses HOST[:CONTAINER[:MODE]], or HOST:MODE.
func device(item string) (container.DeviceMapping, error) {
	parts := strings.Split(item, ":")
	d := container.DeviceMapping{PathOnHost: parts[0], PathInContainer: parts[0], CgroupPermissions: "rwm"}
	if last := len(parts) - 1; last > 0 && isMode(parts[last]) {
		d.CgroupPermissions, parts = parts[last], parts[:last]
	}
	if len(parts) > 1 {
		d.PathInContainer = parts[1]
	}
	if len(parts) > 2 || !path.IsAbs(d.PathOnHost) || !path.IsAbs(d.PathInContainer) {
		return d, wrong(item, "HOST[:CONTAINER[:MODE]] with absolute paths, such as /dev/ttyUSB0:/dev/modem:rw, or a CDI name such as nvidia.com/gpu=0")
	}
	return d, nil
}

func isMode(text string) bool { return text != "" && len(text) <= 3 && strings.Trim(text, "rwm") == "" }

func deviceRule(item string) (string, error) {
	if !regexp.MustCompile(`^[acb] (\d+|\*):(\d+|\*) [rwm]{1,3}$`).MatchString(item) {
		return "", wrong(item, "a rule such as c 188:* rwm")
	}
	return item, nil
}

// securityOption checks the form of KEY=VALUE, or of the older KEY:VALUE.
func securityOption(item string) (string, error) {
	key, value, found := strings.Cut(item, "=")
	if !found {
		key, value, found = strings.Cut(item, ":")
	}
	switch key {
	case "no-new-privileges", "writable-cgroups":
		if _, err := strconv.ParseBool(value); found && err != nil {
			return "", wrong(item, key+"=true or "+key+"=false")
		}
	case "seccomp":
		if !slices.Contains([]string{"unconfined", "builtin", "default"}, value) && (!strings.HasPrefix(value, "{") || !json.Valid([]byte(value))) {
			return "", wrong(item, "seccomp=unconfined, or seccomp= and the text of a profile, as an item of a JSON array")
		}
	case "apparmor", "label", "systempaths":
	default:
		return "", wrong(item, "no-new-privileges, seccomp, apparmor, label, systempaths or writable-cgroups")
	}
	return item, nil
}

// tmpfs parses a list of PATH[:OPTIONS]. Options have commas too, so an item that is no path
// continues the options before it.
func tmpfs(value string) (map[string]string, error) {
	items, err := List(value)
	if err != nil {
		return nil, err
	}
	mounts, last := map[string]string{}, ""
	for _, item := range items {
		if !path.IsAbs(item) && mounts[last] != "" && !isArray(value) {
			mounts[last] += "," + item
			continue
		}
		target, options, _ := strings.Cut(item, ":")
		if last = path.Clean(target); !path.IsAbs(last) || last == "/" {
			return nil, wrong(item, "PATH[:OPTIONS] with an absolute path below /, such as /run:size=64m")
		}
		if _, twice := mounts[last]; twice {
			return nil, fmt.Errorf("%.80q is specified twice", last)
		}
		mounts[last] = options
	}
	return mounts, nil
}
