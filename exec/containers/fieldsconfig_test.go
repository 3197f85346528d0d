package containers_test

import "github.com/moby/moby/api/types/container"

const healthTest = `"Test":["CMD","/testbox","exists","/nope"]`

// configFields are what is not the HostConfig's.
func configFields() []field {
	return []field{
		{"ArgsEscaped", `{"ArgsEscaped":true}`, told("a matter of images for Windows")},
		{"AttachStderr", `{"AttachStderr":true}`, told("the client's note of what it attaches to")},
		{"AttachStdin", `{"AttachStdin":true}`, told("the client's note of what it attaches to")},
		{"AttachStdout", `{"AttachStdout":true}`, told("the client's note of what it attaches to")},
		{"Cmd", `{"Cmd":["out","mine"]}`, sees("", "mine\n")},
		{"Domainname", `{"Hostname":"box","Domainname":"example.org"}`, sees("read /proc/sys/kernel/domainname read /etc/hosts", "example.org\n")},
		{"Entrypoint", `{"Entrypoint":["/testbox","out","first"]}`, sees("out second", "first\nsecond\n")},
		{"Env", `{"Env":["A=b"]}`, sees("env", "A=b\n")},
		{"Env", `{"Entrypoint":["/testbox"],"Env":["FROM","PATH","HOSTNAME"]}`, sees("env", "=HOME=/root\n")},
		{"Env", `{"Env":["FROM"]}`, told("the name of a variable that it is not to have")},
		{"ExposedPorts", `{"ExposedPorts":{"81/udp":{}},"HostConfig":{"NetworkMode":"bridge","PublishAllPorts":true}}`, asks(`"Protocol":"udp"`, `"Container":81`)},
		{"Healthcheck.Interval", `{"Healthcheck":{` + healthTest + `,"Interval":20000000,"Retries":1}}`, checked(container.Unhealthy)},
		{"Healthcheck.Retries", `{"Healthcheck":{` + healthTest + `,"Interval":20000000,"Retries":1000}}`, checked(container.Starting)},
		{"Healthcheck.StartInterval", `{"Healthcheck":{` + healthTest + `,"Interval":3600000000000,"StartPeriod":3600000000000,"StartInterval":20000000}}`, checked(container.Starting)},
		{"Healthcheck.StartPeriod", `{"Healthcheck":{` + healthTest + `,"Interval":20000000,"Retries":1,"StartPeriod":3600000000000}}`, checked(container.Starting)},
		{"Healthcheck.Test", `{"Healthcheck":{"Test":["CMD","/testbox","exists","/testbox"],"Interval":20000000}}`, checked(container.Healthy)},
		{"Healthcheck.Timeout", `{"Healthcheck":{"Timeout":1000000}}`, shownBy("TestHealth_Timeout")},
		{"Hostname", `{"Hostname":"box"}`, sees("host read /etc/hostname", "box\nbox\n")},
		{"Image", `{"Image":"testbox"}`, sees("out hello", "hello\n")},
		{"Labels", `{"Labels":{"a":"b"}}`, told("for whoever reads it")},
		{"NetworkDisabled", `{"NetworkDisabled":true,"HostConfig":{"NetworkMode":"bridge"}}`, asks(`"Network":"none"`)},
		{"OnBuild", `{"OnBuild":["RUN true"]}`, told("for whoever builds on the image")},
		{"OpenStdin", `{"OpenStdin":true}`, shownBy("TestAttach_Stdin")},
		{"Shell", `{"Shell":["/testbox","exists"],"Healthcheck":{"Test":["CMD-SHELL","/testbox"],"Interval":20000000}}`, checked(container.Healthy)},
		{"StdinOnce", `{"StdinOnce":true}`, shownBy("TestAttach_Stdin")},
		{"StopSignal", `{"StopSignal":"SIGQUIT","StopTimeout":60}`, stopped(2)},
		{"StopTimeout", `{"StopTimeout":0}`, stopped(137)},
		{"Tty", `{"Tty":true}`, sees("size", "true")},
		{"User", `{"User":"7"}`, sees("id", "7 0 [0]\n")},
		{"Volumes", `{"Volumes":{"/mine":{}}}`, sees("read /proc/self/mounts", " /mine ")},
		{"WorkingDir", `{"WorkingDir":"/data"}`, sees("cwd", "/data\n")},
	}
}
