package guestagent

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// session is the state of one call of Run.
type session struct {
	Agent
	freezer freezer
}

type object = map[string]any

// arguments has those of all commands.
type arguments struct {
	ID   *json.Number
	Mode string
	// Time is in nanoseconds since 1970.
	Time *int64
}

// command returns nil if success has no answer.
type command func(arguments) (any, error)

func (s *session) commands() map[string]command {
	return map[string]command{
		"guest-sync":                   echoID,
		"guest-sync-delimited":         echoID,
		"guest-ping":                   func(arguments) (any, error) { return object{}, nil },
		"guest-info":                   s.info,
		"guest-network-get-interfaces": func(arguments) (any, error) { return interfaces(s.Interfaces()) },
		"guest-get-host-name":          hostname,
		"guest-get-osinfo":             s.osInfo,
		"guest-shutdown":               s.shutdown,
		"guest-set-time":               s.setTime,
		"guest-fstrim":                 s.trim,
		"guest-fsfreeze-freeze":        func(arguments) (any, error) { return s.freezer.freeze(s.Mounts()) },
		"guest-fsfreeze-thaw":          func(arguments) (any, error) { return s.freezer.thaw(), nil },
		"guest-fsfreeze-status":        func(arguments) (any, error) { return s.freezer.status(), nil },
	}
}

// answer returns the line that answers a request, or nil.
func (s *session) answer(text []byte) []byte {
	var request struct {
		Execute   string
		Arguments arguments
		ID        json.RawMessage
	}
	if err := json.Unmarshal(text, &request); err != nil {
		return line(failure("GenericError", err), request.ID)
	}
	run := s.commands()[request.Execute]
	if run == nil {
		return line(failure("CommandNotFound", fmt.Errorf("this agent has no command %.80q", request.Execute)), request.ID)
	}
	switch value, err := run(request.Arguments); {
	case err != nil:
		return line(failure("GenericError", err), request.ID)
	case value == nil:
		return nil
	case request.Execute == "guest-sync-delimited":
		return append([]byte{delimiter}, line(object{"return": value}, request.ID)...)
	default:
		return line(object{"return": value}, request.ID)
	}
}

func failure(class string, err error) object {
	return object{"error": object{"class": class, "desc": err.Error()}}
}

func line(answer object, id json.RawMessage) []byte {
	if id != nil {
		answer["id"] = id
	}
	text, _ := json.Marshal(answer) // it has only strings, numbers and parsed JSON
	return append(text, '\n')
}

func echoID(args arguments) (any, error) {
	if args.ID == nil {
		return nil, errors.New("the argument id is missing")
	}
	return args.ID, nil
}

func (s *session) info(arguments) (any, error) {
	var all []object
	for _, name := range slices.Sorted(maps.Keys(s.commands())) {
		all = append(all, object{"name": name, "enabled": true, "success-response": name != "guest-shutdown"})
	}
	return object{"version": s.Version, "supported_commands": all}, nil
}

func hostname(arguments) (any, error) {
	name, err := os.Hostname()
	return object{"host-name": name}, err
}

func (s *session) osInfo(arguments) (any, error) {
	var u unix.Utsname
	err := unix.Uname(&u)
	return object{
		"id": "skep", "name": "Skep", "pretty-name": "Skep " + s.Version, "version": s.Version, "version-id": s.Version,
		"kernel-release": unix.ByteSliceToString(u.Release[:]), "kernel-version": unix.ByteSliceToString(u.Version[:]),
		"machine": unix.ByteSliceToString(u.Machine[:]),
	}, err
}

func (s *session) shutdown(args arguments) (none any, err error) {
	end := map[string]func(){"": s.PowerOff, "powerdown": s.PowerOff, "halt": s.PowerOff, "reboot": s.Reboot}[args.Mode]
	if end == nil {
		return nil, fmt.Errorf("invalid mode %.40q: must be powerdown, halt or reboot", args.Mode)
	}
	s.freezer.thaw() // a shutdown writes
	end()
	return none, nil
}

// setTime takes the hardware clock's time if the host gives none, as after the machine was suspended.
func (s *session) setTime(args arguments) (any, error) {
	if args.Time != nil {
		return object{}, s.SetTime(time.Unix(0, *args.Time))
	}
	text, err := os.ReadFile("/sys/class/rtc/rtc0/since_epoch")
	if err != nil {
		return nil, fmt.Errorf("read the hardware clock: %w", err)
	}
	seconds, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	if err != nil {
		return nil, fmt.Errorf("read the hardware clock: %w", err)
	}
	return object{}, s.SetTime(time.Unix(seconds, 0))
}

func (s *session) trim(arguments) (any, error) {
	if s.freezer.status() == "frozen" {
		return nil, errors.New("the file systems are frozen")
	}
	paths := []object{}
	for _, dir := range s.Mounts() {
		if trimmed, err := s.Trim(dir); err != nil {
			paths = append(paths, object{"path": dir, "error": err.Error()})
		} else {
			paths = append(paths, object{"path": dir, "trimmed": trimmed, "minimum": 0})
		}
	}
	return object{"paths": paths}, nil
}
