package simtest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"skep/exec/taskerr"
	"skep/exec/volumes"
	"skep/store/object"
)

// shopTask is the controller of a task that does what shop/task.sh of package ruletest does.
type shopTask struct {
	controller
	given *object.Assignment
}

func (c shopTask) Prepare(ctx context.Context) error {
	if err := takeTime(ctx); err != nil {
		return err
	}
	var grants []volumes.Grant
	for _, v := range c.task.Volumes {
		grants = append(grants, volumes.Grant(v))
	}
	return c.p.create(ctx, c.task.ID, true, grants...)
}

func (c shopTask) Start(ctx context.Context) error {
	spec := c.given.Revision.Spec.ContainerSpec
	image, err := c.p.w.images.find(spec.Image)
	if err != nil {
		return err
	}
	if err = c.controller.Start(ctx); err != nil {
		return err
	}
	box, has := c.p.container(c.task.ID), fmt.Sprint("version=", image.version)
	switch service := spec.Args[len(spec.Args)-1]; service {
	case "migrate":
		go migrate(box, image.version)
		return nil
	case "db", "cache":
		if !c.openData(service, image.version) {
			time.AfterFunc(10*time.Millisecond, func() { box.stop(1) }) // without a port, it counts as running until then
			return nil
		}
	case "web":
		fuse := c.fuse()
		if image.bad || c.p.w.isBlown(fuse) {
			box.stop(1)
			return &taskerr.ExitError{Code: 1}
		}
		has += fmt.Sprintf(" key=%s password=%s", c.secret("key"), c.secret("password"))
		box.mu.Lock()
		box.page = has
		box.mu.Unlock()
		if fuse != "" {
			go crashWith(box, fuse)
		}
	}
	c.p.w.report("task %s %s", c.task.ID, has)
	return nil
}

// fuse returns the name of the file that makes the task crash, if it has one.
func (c shopTask) fuse() string {
	for _, variable := range c.given.Revision.Spec.ContainerSpec.Env {
		if name, ok := strings.CutPrefix(variable, "FUSE="); ok {
			return name
		}
	}
	return ""
}

func (w *world) isBlown(fuse string) bool {
	_, err := os.Stat(filepath.Join(w.shared(), fuse))
	return fuse != "" && err == nil
}

func crashWith(c *container, fuse string) {
	for ended, _ := c.outcome(); !c.w.isBlown(fuse); {
		select {
		case <-ended:
			return
		case <-time.After(time.Second):
		}
	}
	c.stop(1)
}

func (c shopTask) secret(file string) []byte {
	for _, ref := range c.given.Revision.Spec.ContainerSpec.Secrets {
		for _, s := range c.given.Secrets {
			if filepath.Base(ref.File.Name) == file && s.ID == ref.SecretID {
				return s.Spec.Data
			}
		}
	}
	return nil
}

// openData reports whether the task has its volume, and no later version has written to it.
func (c shopTask) openData(service string, version int) bool {
	if len(c.task.Volumes) == 0 {
		return false
	}
	path := filepath.Join(c.p.volumes.Path(c.task.Volumes[0].Name), "format")
	text, err := os.ReadFile(path)
	if err != nil {
		c.p.w.report("empty %s", service)
	}
	format, _ := strconv.Atoi(string(text)) // an empty volume has none
	return format <= version && os.WriteFile(path, []byte(strconv.Itoa(version)), 0o644) == nil
}

func migrate(c *container, version int) {
	c.w.report("migration begins %d", version)
	for ended, _ := c.outcome(); ; {
		select {
		case <-ended:
			return
		case <-time.After(200 * time.Millisecond):
		}
		if _, err := os.Stat(filepath.Join(c.w.shared(), fmt.Sprint("hold-", version))); err != nil {
			c.w.report("migration ends %d", version)
			c.stop(0)
			return
		}
	}
}
