package reexec

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"

	_ "github.com/opencontainers/cgroups/devices" // or no container starts: device rules
	"github.com/opencontainers/runc/libcontainer"
	_ "github.com/opencontainers/runc/libcontainer/nsenter" // enters namespaces before Go starts
	"github.com/opencontainers/runc/libcontainer/seccomp"
	"golang.org/x/sys/unix"

	"skep/exec/shim"
)

// Main is the first statement of main. If the process was started as a
// container's init or to create a container, it does that, and taken is true:
// main then exits with code at once.
func Main() (code int, taken bool) {
	if len(os.Args) > 1 && os.Args[1] == "init" && os.Getenv("_LIBCONTAINER_INITPIPE") != "" {
		libcontainer.Init() // never returns
	}
	if !shim.Creating() {
		return 0, false
	}
	return creator(), true
}

// CheckBuild returns an error if this binary cannot apply seccomp filters, which containers have
// by default. libcontainer needs a build tag and libseccomp for them, and a plain go build has neither.
func CheckBuild() error {
	if seccomp.Enabled {
		return nil
	}
	return errors.New("this binary was built without seccomp support: run 'make build' in the source tree, and use bin/skep")
}

// CheckKernel returns an error if the kernel is too old for containers. It tries the newest system call that they all
// need, because distributions add system calls to old versions, and a sandbox around the node may withhold them.
func CheckKernel() error {
	fd, err := unix.Openat2(unix.AT_FDCWD, "/", &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC})
	if err == nil {
		return unix.Close(fd)
	}
	if errors.Is(err, unix.ENOSYS) {
		return errors.New("the kernel does not provide the system call openat2: upgrade to Linux 5.6 or later")
	}
	return nil // such as too many open files, which says nothing about the kernel
}

func creator() int {
	data, err := shim.ReadJob()
	var j Job
	if err == nil {
		err = json.Unmarshal(data, &j)
	}
	c := shim.NewCreator(j.Process != nil && j.Process.Terminal)
	if err == nil && j.Process == nil {
		err = errors.New("the runtime request specifies no process")
	}
	if err == nil {
		err = j.do(c)
	}
	if err != nil {
		c.Failed(err)
		return 1
	}
	return 0
}

func (j *Job) do(c *shim.Creator) (err error) {
	var ctr *libcontainer.Container
	if j.Root != nil {
		ctr, err = j.create()
	} else {
		ctr, err = j.join()
	}
	if err != nil {
		return err
	}
	p, err := process(j.Process)
	if err != nil {
		return err
	}
	p.Init = j.Root != nil
	if c.Console != nil {
		p.ConsoleSocket = c.Console
	} else {
		p.Stdin, p.Stdout, p.Stderr = c.Stdin, c.Stdout, c.Stderr
	}
	if err = ctr.Run(p); err != nil {
		err = blameSeccomp(err, ctr.Config().Seccomp)
		if p.Init {
			err = errors.Join(err, ctr.Destroy())
		}
		return err
	}
	pid, err := p.Pid()
	if err != nil {
		return fmt.Errorf("find process: %w", err)
	}
	return c.Created(j.RunDir, pid)
}
