package stats

import (
	"fmt"
	"os"
	"os/user"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// proc is a process as /proc describes it.
type proc struct {
	pid, uid   int
	comm, args string
	stat       []string // the fields from the state on
}

func readProc(pid int) (p proc, ok bool) {
	dir := "/proc/" + strconv.Itoa(pid)
	b, err := os.ReadFile(dir + "/stat")
	if err != nil {
		return p, false
	}
	// The name may contain any character, also parentheses.
	open, end := strings.IndexByte(string(b), '('), strings.LastIndexByte(string(b), ')')
	if open < 0 || end < open {
		return p, false
	}
	p = proc{pid: pid, comm: string(b[open+1 : end]), stat: strings.Fields(string(b[end+1:]))}
	if len(p.stat) < 22 {
		return p, false
	}
	if st, gone := os.Stat(dir); gone == nil {
		if sys, ok := st.Sys().(*syscall.Stat_t); ok {
			p.uid = int(sys.Uid)
		}
	}
	cmd, err := os.ReadFile(dir + "/cmdline")
	p.args = strings.TrimSpace(strings.ReplaceAll(string(cmd), "\x00", " "))
	if err != nil || p.args == "" {
		p.args = "[" + p.comm + "]"
	}
	return p, true
}

// field returns a number of /proc/PID/stat. Field 0 is the state.
func (p *proc) field(i int) uint64 {
	n, err := strconv.ParseUint(p.stat[i], 10, 64)
	if err != nil {
		return 0
	}
	return n
}

func (p *proc) column(col string, boot time.Time, memory uint64) string {
	const state, ppid, tty, utime, stime, start, vsize, rss = 0, 1, 4, 11, 12, 19, 20, 21
	cpu := time.Duration(p.field(utime)+p.field(stime)) * time.Second / clockTicks
	began := boot.Add(time.Duration(p.field(start)) * time.Second / clockTicks)
	age := max(time.Since(began), time.Millisecond)
	resident := p.field(rss) * uint64(os.Getpagesize())
	switch col {
	case "pid":
		return strconv.Itoa(p.pid)
	case "ppid":
		return p.stat[ppid]
	case "uid", "user":
		return userName(p.uid)
	case "c":
		return strconv.Itoa(int(100 * cpu / age))
	case "%cpu", "pcpu":
		return fmt.Sprintf("%.1f", 100*cpu.Seconds()/age.Seconds())
	case "%mem", "pmem":
		return fmt.Sprintf("%.1f", 100*float64(resident)/float64(max(memory, 1)))
	case "vsz":
		return strconv.FormatUint(p.field(vsize)>>10, 10)
	case "rss":
		return strconv.FormatUint(resident>>10, 10)
	case "stat":
		return p.stat[state]
	case "stime", "start":
		return began.Format("15:04")
	case "etime":
		return clock(age)
	case "etimes":
		return strconv.Itoa(int(age.Seconds()))
	case "time":
		return clock(cpu)
	case "tty":
		return ttyName(p.field(tty))
	case "comm":
		return p.comm
	default:
		return p.args
	}
}

func clock(d time.Duration) string {
	s := int(d.Seconds())
	return fmt.Sprintf("%02d:%02d:%02d", s/3600, s/60%60, s%60)
}

func ttyName(dev uint64) string {
	if major := dev >> 8 & 0xfff; major >= 136 && major <= 143 {
		return "pts/" + strconv.FormatUint(dev&0xff|dev>>12&0xfff00, 10)
	}
	return "?"
}

func userName(uid int) string {
	if u, err := user.LookupId(strconv.Itoa(uid)); err == nil {
		return u.Username
	}
	return strconv.Itoa(uid)
}

func bootTime() time.Time {
	var ts syscall.Sysinfo_t
	if err := syscall.Sysinfo(&ts); err != nil {
		return time.Now()
	}
	return time.Now().Add(-time.Duration(ts.Uptime) * time.Second)
}
