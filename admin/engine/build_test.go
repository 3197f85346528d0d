package engine_test

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/build"

	"skep/admin"
	"skep/exec/buildspec"
)

// echoBuilder answers with the requests that it gets.
type echoBuilder struct{}

func (echoBuilder) Build(_ context.Context, req buildspec.Build, progress func(buildspec.Event)) (string, error) {
	args, err := json.Marshal(req.Args)
	req.Context = nil
	progress(buildspec.Event{Kind: buildspec.Stdout, Text: fmt.Sprintf("%+v %s", req, strings.ReplaceAll(string(args), `"`, ""))})
	return "sha256:0123456789abcdef", err
}

func (echoBuilder) Commit(_ context.Context, req buildspec.Commit) (string, error) {
	return fmt.Sprintf("%+v", req), nil
}

func (echoBuilder) Import(_ context.Context, req buildspec.Import) (string, error) {
	req.Archive = nil
	return fmt.Sprintf("%+v", req), nil
}

func (echoBuilder) Sections(string, string) []string { return []string{} }

func (echoBuilder) CacheUsage(context.Context) []build.CacheRecord { return nil }

func (echoBuilder) PruneCache(_ context.Context, p buildspec.Prune) (build.CachePruneReport, error) {
	return build.CachePruneReport{CachesDeleted: []string{fmt.Sprintf("%+v kept:%v", p, p.Keep(build.CacheRecord{Type: "regular"}))}}, nil
}

func TestBuild_EveryParameterIsPassedOnOrRefused(t *testing.T) {
	n := newNode(t)
	auth := base64.URLEncoding.EncodeToString([]byte(`{"reg.example":{"username":"ann"}}`))
	for _, tt := range []struct {
		request string
		status  int
		want    string
	}{
		{"/build?", 200, "reg.example:{Username:ann"},
		{"/build?", 200, "KeepSucceeded:false KeepFailed:true"},
		{"/build?rm=0", 200, "KeepSucceeded:true"},
		{"/build?rm=0&forcerm=1", 200, "KeepSucceeded:false KeepFailed:false"},
		{"/build?remote=r&dockerfile=d&target=t&platform=p", 200, "Remote:r Dockerfile:d Target:t Platform:p"},
		{"/build?t=a&t=a:latest&t=b:1&t=", 200, "Tags:[a:latest b:1]"},
		{`/build?cachefrom=["a"]&nocache=1&pull=1`, 200, "CacheFrom:[a] NoCache:true Pull:true"},
		{`/build?buildargs={"a":"1","A":null}`, 200, "{A:null,a:1}"},
		{`/build?labels={"a":"1"}&cachefrom=null&outputs=[]`, 200, "Labels:map[a:1]"},
		{"/build?q=1", 200, `{"stream":"sha256:0123456789abcdef\n"}`},
		{"/build?extrahosts=a:192.0.2.1", 200, "ExtraHosts:[a:192.0.2.1]"},
		{"/build?networkmode=none", 200, "NetworkMode:none"},
		{"/build?cpushares=1&memory=2", 200, "CPUShares:1 Memory:2"},
		{"/build?cpuperiod=1&cpuquota=2", 200, "CPUPeriod:1 CPUQuota:2"},
		{"/build?cpusetcpus=1&cpusetmems=2", 200, "CpusetCpus:1 CpusetMems:2"},
		{"/build?memswap=-1", 200, "MemorySwap:-1"},
		{"/build?shmsize=1", 200, "ShmSize:1"},
		{`/build?ulimits=[{"Name":"nofile","Soft":1,"Hard":2}]`, 200, "nofile=1:2"},
		{"/build?t=UPPER", 400, "invalid reference format"},
		{"/build?memory=much", 400, "invalid memory"},
		{"/build?labels=[", 400, "invalid labels"},
		{"/build?squash=1", 501, "squashing layers"},
		{"/build?version=2", 200, `"id":"moby.image.id"`},
		{"/build?version=2&session=s", 200, "Session:0x"},
		{"/build?version=2&remote=client-session", 501, "Use version 1, or buildx"},
		{`/build?outputs=[{"Type":"local"}]`, 501, "outputs"},
		{"/build/prune?keep-storage=1&max-used-space=2&min-free-space=3", 200, "Reserved:1 MaxUsed:2 MinFree:3} kept:false"},
		{`/build/prune?filters={"type":["exec.cachemount"]}`, 200, "kept:true"},
		{"/commit?container=c&repo=r&tag=t&author=a&comment=m&changes=x&pause=0", 201, "{Tag:r:t Author:a Comment:m Changes:[x]} Container:c Pause:false"},
		{"/images/create?fromSrc=-&repo=r&changes=x", 200, "Tag:r:latest Author: Comment:Imported from - Changes:[x]"},
	} {
		path, text, _ := strings.Cut(tt.request, "?")
		query, err := url.ParseQuery(text)
		if err != nil {
			t.Fatal(err)
		}
		status, answer := n.call(t, "POST "+path+"?"+query.Encode(), "", "X-Registry-Config", auth)
		if status != tt.status || !strings.Contains(answer, tt.want) {
			t.Errorf("%s: got %d %s, want %d %s", tt.request, status, answer, tt.status, tt.want)
		}
	}
}

func TestBuild_TheHostIsForAdmins(t *testing.T) {
	n := newNode(t)
	n.role = admin.Operator
	for request, want := range map[string]int{
		"POST /build": 200, "POST /images/create?fromSrc=-": 200,
		"POST /build?networkmode=host": 403, "POST /build?cgroupparent=x": 403, "POST /build?securityopt=seccomp%3Dunconfined": 403,
		"POST /images/create?fromSrc=http://files.example/root.tar": 403,
	} {
		if status, answer := n.call(t, request, ""); status != want {
			t.Errorf("%s: got %d %s, want %d", request, status, answer, want)
		}
	}
}
