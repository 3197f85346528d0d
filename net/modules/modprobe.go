// SPDX-License-Identifier: Apache-2.0

package modules

import (
	"errors"
	"fmt"
	"strings"
)

// Modprobe is the program modprobe. The kernel runs it as /sbin/modprobe -q -- NAME. With -a
// it takes several names. args are the arguments without the program's name.
func Modprobe(args []string) error {
	options, all := true, false
	var names []string
	for _, arg := range args {
		switch {
		case options && arg == "--":
			options = false
		case options && len(arg) > 1 && arg[0] == '-':
			switch rest := strings.Trim(arg[1:], "aqvsb"); {
			case arg == "--all":
				all = true
			case arg == "--quiet" || arg == "--verbose" || arg == "--syslog" || arg == "--use-blacklist":
			case rest != "":
				return fmt.Errorf("modprobe: unknown option %s; want [-a] [-q] NAME", arg)
			default:
				all = all || strings.Contains(arg, "a")
			}
		default:
			names = append(names, arg)
		}
	}
	switch {
	case len(names) == 0:
		return errors.New("modprobe: want the name of a module")
	case len(names) > 1 && !all:
		return fmt.Errorf("modprobe: %s: parameters of modules are not supported; for several modules use -a", strings.Join(names[1:], " "))
	}
	return Load(names...)
}
