package problems

// serviceGroups is the part of the table of problem kinds ([Kinds]) for services, jobs and the HTTP proxy. Each row
// is a [Definition]. Sentence is the message of "skep status": {} stands for the subject's name, and the check that
// finds the problem supplies the values of the % verbs to [New]. Meaning and the titles go into the manual.
var serviceGroups = []group{
	{title: "Services and jobs", kinds: []Definition{
		{
			Kind: ServiceLacksTasks, Severity: Critical, Subject: OfService,
			Sentence: "service {}: %s",
			Meaning:  "A service has fewer running tasks than desired, or its tasks keep exiting.",
		},
		{
			Kind: ServiceCrashes, Severity: Warning, Subject: OfService,
			Sentence: "service {}: its tasks keep crashing",
			Meaning:  "A service's tasks [have crashed three times](#crashes-and-oom-kills) within a day, but not in a fast crash loop, which is reported as `service-lacks-tasks`.",
		},
		{
			Kind: ServiceOOMKilled, Severity: Warning, Subject: OfService,
			Sentence: "service {}: processes of its tasks are OOM-killed at their memory limit",
			Meaning:  "A task keeps running, but the kernel [has killed one of its processes](#crashes-and-oom-kills).",
		},
		{
			Kind: KilledWhileWriting, Severity: Warning, Subject: OfService,
			Sentence: "service {}: a task was killed while it was writing to its data, which may be incomplete",
			Meaning:  "A task [did not end in time](services.md#how-a-task-is-stopped) after its stop signal.",
		},
		{
			Kind: ServiceUnhealthy, Severity: Warning, Subject: OfService,
			Sentence: "service {}: its task runs, but fails its health check",
			Meaning:  "A task fails its health check, and [is left running](services.md#health-that-is-only-reported).",
		},
		{
			Kind: ReplicasOnOneNode, Severity: Warning, Subject: OfService,
			Sentence: "service {}: all its replicas run on %s",
			Meaning:  "All replicas of a service run on one node, although another node has been able to run some of them for 15 minutes. The service stops [if that one node is lost](if-lost.md).",
		},
		{
			Kind: UpdateHeld, Severity: Warning, Subject: OfService,
			Sentence: "service {}: its update is waiting for a new task to start serving",
			Meaning:  "A new task does not accept connections on its ports or does not respond to requests, so the old tasks keep running.",
		},
		{
			Kind: ReleaseFailed, Severity: Warning, Subject: OfStack,
			Sentence: "stack {}: release %d has failed",
			Meaning:  "The stack's last [release](deploy.md) has failed, and a service is not at that release's version or is not running. The problem clears after a rollback or another deploy, or when the service recovers.",
		},
		{
			Kind: RolledBack, Severity: Warning, Subject: OfStack,
			Sentence: "stack {}: release %d has failed, and was rolled back",
			Meaning:  "The swarm has [rolled a release back](deploy.md#wait-for-the-result), so the stack runs older code than was deployed. The problem clears with the next release, or after a day.",
		},
		{
			Kind: UpdateRolledBack, Severity: Warning, Subject: OfService,
			Sentence: "service {}: its update has failed, and was rolled back",
			Meaning:  "The swarm has [rolled an update back](services.md#rolling-updates), so the service runs its previous version. The problem clears with the next update, or after a day.",
		},
		{
			Kind: ReleaseIncomplete, Severity: Info, Subject: OfStack,
			Sentence: "stack {}: release %d is incomplete",
			Meaning:  "The stack's last [release](deploy.md) did not deploy the changes in a directory, or uses an image that could not be checked against its registry. The problem clears after a complete deploy.",
		},
		{
			Kind: UpdatePaused, Severity: Warning, Subject: OfService,
			Sentence: "service {}: its update is paused",
			Meaning:  "A service's update or rollback is paused.",
		},
		{
			Kind: TasksWait, Severity: Warning, Subject: OfService,
			Sentence: "service {}: its new tasks wait for %s",
			Meaning:  "New tasks are waiting for a service that must start before them.",
		},
		{
			Kind: PreDeployFailed, Severity: Warning, Subject: OfService,
			Sentence: "service {}: its pre-deploy command has failed",
			Meaning:  "A service's pre-deploy command, which runs before its new tasks start, has failed.",
		},
		{
			Kind: PreDeployPending, Severity: Warning, Subject: OfService,
			Sentence: "service {}: its pre-deploy command cannot start",
			Meaning:  "A service's pre-deploy command cannot be scheduled on any node.",
		},
		{
			Kind: ImageUnconfirmed, Severity: Info, Subject: OfService,
			Sentence: "service {}: it may be running an older image than the registry's",
			Meaning:  "The registry did not respond when the service's image tag was resolved, so the service may be pinned to an outdated image.",
		},
		{
			Kind: ImageFallback, Severity: Info, Subject: OfService,
			Sentence: "service {}: a task may be running an older image than the registry's",
			Meaning:  "A task runs a previously pulled image, because its tag could not be checked against the registry.",
		},
		{
			Kind: ImageNotCopied, Severity: Warning, Subject: OfService,
			Sentence: "service {}: its image cannot be copied to a node that could run it",
			Meaning:  "The image of a service should be [on two nodes](image-tags.md#copies), but copying it to a second node keeps failing.",
		},
		{
			Kind: FormerVersion, Severity: Info, Subject: OfService,
			Sentence: "service {} still uses an older version of %s %s, which stack %s has changed",
			Meaning:  "A service outside a stack still uses an older version of the stack's secret or config.",
		},
		{
			Kind: JobFailed, Severity: Warning, Subject: OfService,
			Sentence: "job {}: %s",
			Meaning:  "A job's tasks fail, or the last finished run of a scheduled job has failed.",
		},
		{
			Kind: JobSkipped, Severity: Warning, Subject: OfService,
			Sentence: "job {}: %s",
			Meaning:  "A run of a scheduled job was skipped, missed or stopped.",
		},
		{
			Kind: ContainerCrashes, Severity: Warning, Subject: OfContainer,
			Sentence: "container {} keeps crashing",
			Meaning:  "A container that belongs to no service [has crashed three times](#crashes-and-oom-kills) within a day, or until its restart policy gave up.",
		},
		{
			Kind: ContainerOOMKilled, Severity: Warning, Subject: OfContainer,
			Sentence: "container {}: its processes are OOM-killed at its memory limit",
			Meaning:  "The container keeps running, but the kernel [has killed one of its processes](#crashes-and-oom-kills).",
		},
		{
			Kind: ContainerUnmoved, Severity: Critical, Subject: OfContainer,
			Sentence: "pool container {} cannot be rescheduled on another node",
			Meaning:  "A pool container (a standalone container that the swarm has placed on a node) cannot be rescheduled on another node.",
		},
	}},
	{title: "Sites", kinds: []Definition{
		{
			Kind: ProxyDisabled, Severity: Warning, Subject: OfSwarm,
			Sentence: "services have HTTP routes, but the proxy is not enabled",
			Meaning:  "Services have HTTP routes, but the proxy is not enabled.",
		},
		{
			Kind: ProxyNowhere, Severity: Critical, Subject: OfSwarm,
			Sentence: "no node that is up runs the HTTP proxy",
			Meaning:  "No node that is up runs the proxy.",
		},
		{
			Kind: ProxyOutdated, Severity: Critical, Subject: OfNode,
			Sentence: "the HTTP proxy on {} is out of date",
			Meaning:  "A node's HTTP proxy has missed changes to routes or their tasks, because Skep's main process on that node is not running or not connected.",
		},
		{
			Kind: ProxyFault, Severity: Critical, Subject: OfNode,
			Sentence: "%s",
			Meaning:  "The HTTP proxy is not serving requests on a node.",
		},
		{
			Kind: ProxyRefuses, Severity: Critical, Subject: OfNode,
			Sentence: "the proxy refuses connections or requests: %s",
			Meaning:  "In the last minute the proxy has refused visitors because of a limit, or because a load balancer does not use the PROXY protocol.",
		},
		{
			Kind: RedirectLoop, Severity: Warning, Subject: OfNode,
			Sentence: "visitors get a redirect loop, because a CDN or load balancer forwards HTTPS requests as plain HTTP: %s",
			Meaning:  "A [CDN or load balancer](http-options.md#behind-a-balancer) forwards HTTPS requests as plain HTTP. In the last minute the proxy has redirected such requests to HTTPS, which causes a loop.",
		},
		{
			Kind: ProxyLimits, Severity: Warning, Subject: OfNode,
			Sentence: "the proxy refuses some requests: %s",
			Meaning:  "In the last minute the HTTP proxy has reached its limit for one client or for the password checks of one route, or its rate limits have refused ten requests.",
		},
		{
			Kind: AccessLogFails, Severity: Warning, Subject: OfNode,
			Sentence: "the proxy's access log cannot be written: %v",
			Meaning:  "The proxy's access log cannot be written.",
		},
		{
			Kind: RouteFailing, Severity: Critical, Subject: OfService,
			Sentence: "service {}: most requests for %s fail: %s",
			Meaning:  "Most requests to a route get a status of 500 or above, or no response.",
		},
		{
			Kind: RouteUnserved, Severity: Critical, Subject: OfService,
			Sentence: "a route of service {} is not served: %s",
			Meaning:  "An HTTP route is invalid, or conflicts with another.",
		},
		{
			Kind: SiteUncertified, Severity: Critical, Subject: OfHost,
			Sentence: "{} has no certificate: %s",
			Meaning:  "The host name of an HTTP route has no TLS certificate.",
		},
		{
			Kind: SiteExpired, Severity: Critical, Subject: OfHost,
			Sentence: "the certificate of {} has expired: it was valid until %s",
			Meaning:  "The TLS certificate for an HTTP route's host name has expired.",
		},
		{
			Kind: SiteExpiring, Severity: Warning, Subject: OfHost,
			Sentence: "the certificate of {} expires soon: it is valid until %s",
			Meaning:  "The TLS certificate for an HTTP route's host name expires soon.",
		},
		{
			Kind: SiteUnrenewed, Severity: Warning, Subject: OfHost,
			Sentence: "the certificate of {} could not be renewed: %s",
			Meaning:  "The TLS certificate for an HTTP route's host name could not be renewed.",
		},
	}},
}
