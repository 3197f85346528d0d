package appliance

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// ahead is the nice value of the node's own process. It uses little time, but other nodes
// wait for it: among busy containers a leader would otherwise send its heartbeats too late,
// and lose the leadership.
const ahead = -10

// killedLast is the node's oom_score_adj, which the keeper and the proxy inherit. When memory runs out,
// the kernel kills the largest process, and many small workers are each smaller than the node. With
// -1000 it could not even kill a proxy that exceeds its own limit.
const killedLast = "-999"

// raisePriority gives the node priority over containers, which begin at 0 (see exec/shim), for
// processor time and for memory. A value other than 0, which somebody chose, stays.
func raisePriority(ctx context.Context, logger *slog.Logger) {
	const score = "/proc/self/oom_score_adj"
	if now, _ := os.ReadFile(score); string(now) == "0\n" {
		_ = os.WriteFile(score, []byte(killedLast), 0) // a node in a container may not, and has its limits
	}
	if err := niceThreads(); err != nil {
		logger.WarnContext(ctx, "could not give the node process a higher CPU priority than its containers", "err", err)
	}
	if sid, err := unix.Getsid(0); err != nil || sid != os.Getpid() {
		return // the session's other processes would get the priority, too
	}
	// With autogroups the kernel first divides processor time among sessions, and a container
	// is a session. Without them the file does not exist.
	_ = os.WriteFile("/proc/self/autogroup", strconv.AppendInt(nil, ahead, 10), 0)
}

// niceThreads sets the nice value of each thread, because Linux has one per thread. New
// threads inherit it.
func niceThreads() error {
	for changed := true; changed; {
		changed = false
		threads, err := os.ReadDir("/proc/self/task")
		if err != nil {
			return fmt.Errorf("list threads: %w", err)
		}
		for _, t := range threads {
			id, err := strconv.Atoi(t.Name())
			if err != nil {
				return err
			}
			// The system call returns 20 minus the nice value.
			if now, err := unix.Getpriority(unix.PRIO_PROCESS, id); err != nil || now != 20 {
				continue // the thread has ended, or has a nice value already
			}
			if err := unix.Setpriority(unix.PRIO_PROCESS, id, ahead); err != nil {
				return fmt.Errorf("set priority: %w", err)
			}
			changed = true
		}
	}
	return nil
}
