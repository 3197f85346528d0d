package stats

import (
	"context"
	"fmt"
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

func psColumns(args string) ([]string, error) {
	f := strings.Fields(args)
	switch {
	case len(f) == 0, len(f) == 1 && strings.ContainsRune(f[0], 'f') && strings.HasPrefix(f[0], "-"):
		return []string{"uid", "pid", "ppid", "c", "stime", "tty", "time", "cmd"}, nil
	case len(f) == 1 && strings.Contains(f[0], "u"):
		return []string{"user", "pid", "%cpu", "%mem", "vsz", "rss", "tty", "stat", "start", "time", "command"}, nil
	}
	var cols []string
	for i, a := range f {
		switch {
		case a == "-o" || a == "-eo" || a == "o" || a == "-e":
		case i > 0 || strings.HasPrefix(a, "-o"):
			for col := range strings.SplitSeq(strings.TrimPrefix(a, "-o"), ",") {
				if title(col) == "" {
					return nil, invalid("ps: unknown column %q", col)
				}
				cols = append(cols, col)
			}
		default:
			return nil, invalid("ps: unknown option %q", a)
		}
	}
	return cols, nil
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
