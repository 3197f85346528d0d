package stats

import (
	"fmt"
	"os"
	"os/user"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
)

// proc is a process as /proc describes it.
type proc struct {
	stat procfs.ProcStat
	uid  int
	args string
}

// readProc reports false if the process has ended.
func readProc(pid int) (p proc, ok bool) {
	dir, err := procfs.NewProc(pid)
	if err != nil {
		return p, false
	}
	if p.stat, err = dir.Stat(); err != nil {
		return p, false
	}
	if st, err := os.Stat("/proc/" + strconv.Itoa(pid)); err == nil {
		if sys, ok := st.Sys().(*syscall.Stat_t); ok {
			p.uid = int(sys.Uid)
		}
	}
	cmd, err := dir.CmdLine()
	p.args = strings.TrimSpace(strings.Join(cmd, " "))
	if err != nil || p.args == "" {
		p.args = "[" + p.stat.Comm + "]"
	}
	return p, true
}

func (p *proc) column(col string, boot time.Time, memory uint64) string {
	cpu := time.Duration(p.stat.UTime+p.stat.STime) * time.Second / clockTicks
	began := boot.Add(time.Duration(p.stat.Starttime) * time.Second / clockTicks)
	age := max(time.Since(began), time.Millisecond)
	resident := uint64(p.stat.ResidentMemory())
	switch col {
	case "pid":
		return strconv.Itoa(p.stat.PID)
	case "ppid":
		return strconv.Itoa(p.stat.PPID)
	case "uid", "user":
		return userName(p.uid)
	case "c":
		return strconv.Itoa(int(100 * cpu / age))
	case "%cpu", "pcpu":
		return fmt.Sprintf("%.1f", 100*cpu.Seconds()/age.Seconds())
	case "%mem", "pmem":
		return fmt.Sprintf("%.1f", 100*float64(resident)/float64(max(memory, 1)))
	case "vsz":
		return strconv.FormatUint(uint64(p.stat.VSize)>>10, 10)
	case "rss":
		return strconv.FormatUint(resident>>10, 10)
	case "stat":
		return p.stat.State
	case "stime", "start":
		return began.Format("15:04")
	case "etime":
		return clock(age)
	case "etimes":
		return strconv.Itoa(int(age.Seconds()))
	case "time":
		return clock(cpu)
	case "tty":
		return ttyName(uint64(p.stat.TTY))
	case "comm":
		return p.stat.Comm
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
