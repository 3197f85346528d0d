package stats

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/opencontainers/runc/libcontainer"

	"skep/store/pace"
)

// awaitProgram waits until a process has executed its program. A start returns just before
// that, while the process is still the runtime's init.
func awaitProgram(ctx context.Context, pid int) {
	const forkedWithoutExec = 0x40
	for range 200 {
		p, ok := readProc(pid)
		executed := p.args != "["+p.stat.Comm+"]" // it has no arguments during the call
		if !ok || executed && p.stat.Flags&forkedWithoutExec == 0 || pace.Pause(ctx, 5*time.Millisecond) != nil {
			return
		}
	}
}

// psColumns returns the columns that ps shows with args. Options that select all processes have no effect, because only
// those of the container are listed. Any option that is not understood is an error.
func psColumns(args string) ([]string, error) {
	var named, format []string
	words := strings.Fields(cmp.Or(args, "-ef"))
	byDefault := "pid tty time cmd"
	for i := 0; i < len(words); i++ {
		letters, isUnix := strings.CutPrefix(words[i], "-")
		letters, list, takesList := strings.Cut(letters, "o")
		if takesList && list == "" && i+1 < len(words) {
			i++
			list = words[i]
		}
		if takesList {
			named = append(named, strings.Split(list, ",")...)
		}
		isBSD := !isUnix || strings.Contains(letters, "x") // ps reads -aux as aux
		switch {
		case isBSD && strings.Trim(letters, "axwuf") != "", !isBSD && strings.Trim(letters, "eAawf") != "":
			return nil, invalid("ps: unsupported option in %.100q: use -ef, aux or -o COLUMN,COLUMN", args)
		case isBSD && strings.Contains(letters, "u"):
			format = []string{"user", "pid", "%cpu", "%mem", "vsz", "rss", "tty", "stat", "start", "time", "command"}
		case isBSD:
			byDefault = "pid tty stat time command"
		case strings.Contains(letters, "f"):
			format = []string{"uid", "pid", "ppid", "c", "stime", "tty", "time", "cmd"}
		}
	}
	if i := slices.IndexFunc(named, func(col string) bool { return title(col) == "" }); i >= 0 {
		return nil, invalid("ps: unknown column %q", named[i])
	}
	switch {
	case named != nil && format != nil:
		return nil, invalid("ps: conflicting format options in %.100q", args)
	case named == nil && format == nil:
		return strings.Fields(byDefault), nil
	}
	return slices.Concat(named, format), nil
}

func title(col string) string {
	switch col {
	case "uid", "pid", "ppid", "c", "stime", "tty", "time", "cmd", "user", "vsz", "rss", "stat", "start", "command", "comm", "etime":
		return strings.ToUpper(col)
	case "%cpu", "pcpu":
		return "%CPU"
	case "%mem", "pmem":
		return "%MEM"
	case "args":
		return "COMMAND"
	case "etimes":
		return "ELAPSED"
	}
	return ""
}

// Top lists the processes of a running container as ps would with psArgs. first is its first process.
func Top(ctx context.Context, stateRoot, id string, first int, psArgs string) (container.TopResponse, error) {
	columns, err := psColumns(psArgs)
	if err != nil {
		return container.TopResponse{}, err
	}
	ctr, err := libcontainer.Load(stateRoot, id)
	if err != nil {
		return container.TopResponse{}, fmt.Errorf("list processes: %w", err)
	}
	awaitProgram(ctx, first)
	pids, err := ctr.Processes()
	if err != nil {
		return container.TopResponse{}, fmt.Errorf("list processes: %w", err)
	}
	var out container.TopResponse
	for _, col := range columns {
		out.Titles = append(out.Titles, title(col))
	}
	uptime, memory := bootTime(), machineMemory()
	for _, pid := range pids {
		p, ok := readProc(pid)
		if !ok {
			continue // it ended
		}
		row := make([]string, 0, len(columns))
		for _, col := range columns {
			row = append(row, p.column(col, uptime, memory))
		}
		out.Processes = append(out.Processes, row)
	}
	return out, nil
}
