package problems

// serviceGroups is the part of the table of problem kinds ([Kinds]) for services, jobs and the HTTP proxy. Each row
// is a [Definition]. Sentence is the message of "skep status": {} stands for the subject's name, and the check that
// finds the problem supplies the values of the % verbs to [New]. Meaning and the titles go into the manual.
var serviceGroups = []group{
	{title: "Services and jobs", kinds: []Definition{
		{
			Kind: ServiceLacksTasks, Severity: Critical, Subject: OfService,
			Sentence: "service {}: %s",
			Meaning:  "Fewer tasks are running than desired, or they keep exiting.",
		},
		{
			Kind: ServiceCrashes, Severity: Warning, Subject: OfService,
			Sentence: "service {}: its tasks keep crashing",
			Meaning:  "Its tasks [have crashed three times](#crashes-and-oom-kills) within a day, but not in a fast crash loop, which is reported as `service-lacks-tasks`.",
		},
		{
			Kind: ServiceOOMKilled, Severity: Warning, Subject: OfService,
			Sentence: "service {}: processes of its tasks are OOM-killed at their memory limit",
			Meaning:  "A task keeps running, but the kernel [has killed one of its processes](#crashes-and-oom-kills).",
		},
		{
			Kind: ServiceUnhealthy, Severity: Warning, Subject: OfService,
			Sentence: "service {}: its task runs, but fails its health check",
			Meaning:  "A task fails its health check, and [is left running](services.md#health-that-is-only-reported).",
		},
		{
			Kind: ReplicasOnOneNode, Severity: Warning, Subject: OfService,
			Sentence: "service {}: all its replicas run on %s",
			Meaning:  "For 15 minutes another node could have run some of them. The service stops [if that one node is lost](if-lost.md).",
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
			Kind: ReleaseIncomplete, Severity: Info, Subject: OfStack,
			Sentence: "stack {}: release %d is incomplete",
			Meaning:  "The stack's last [release](deploy.md) did not deploy the changes in a directory, or uses an image that could not be checked against its registry. The problem clears after a complete deploy.",
		},
		{
			Kind: UpdatePaused, Severity: Warning, Subject: OfService,
			Sentence: "service {}: its update is paused",
			Meaning:  "An update or a rollback is paused.",
		},
		{
			Kind: TasksWait, Severity: Warning, Subject: OfService,
			Sentence: "service {}: its new tasks wait for %s",
			Meaning:  "New tasks are waiting for a service that must start before them.",
		},
		{
			Kind: PreDeployFailed, Severity: Warning, Subject: OfService,
			Sentence: "service {}: its pre-deploy command has failed",
			Meaning:  "The pre-deploy command has failed.",
		},
		{
			Kind: PreDeployPending, Severity: Warning, Subject: OfService,
			Sentence: "service {}: its pre-deploy command cannot start",
			Meaning:  "The pre-deploy command cannot be scheduled on any node.",
		},
		{
			Kind: ImageUnconfirmed, Severity: Info, Subject: OfService,
			Sentence: "service {}: it may run an older image than the registry's",
			Meaning:  "The service was pinned to an image while its registry did not respond.",
		},
		{
			Kind: ImageFallback, Severity: Info, Subject: OfService,
			Sentence: "service {}: a task may run an older image than the registry's",
			Meaning:  "A task runs a previously pulled image, because its tag could not be checked against the registry.",
		},
		{
			Kind: ImageNotCopied, Severity: Warning, Subject: OfService,
			Sentence: "service {}: its image cannot be copied to a node that could run it",
			Meaning:  "The image of a service should be [on two nodes](image-tags.md#copies), and the copy keeps failing.",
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
			Meaning:  "A scheduled run was skipped, missed or stopped.",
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
			Meaning:  "A container in the pool cannot be rescheduled on another node.",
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
			Meaning:  "Routes or their tasks have changed while Skep's main process on a node is not running or not connected.",
		},
		{
			Kind: ProxyFault, Severity: Critical, Subject: OfNode,
			Sentence: "%s",
			Meaning:  "The proxy is not serving on a node.",
		},
		{
			Kind: ProxyRefuses, Severity: Critical, Subject: OfNode,
			Sentence: "the proxy refuses connections or requests: %s",
			Meaning:  "In the last minute the proxy has refused visitors because of a limit, or because a load balancer does not use the PROXY protocol.",
		},
		{
			Kind: RedirectLoop, Severity: Warning, Subject: OfNode,
			Sentence: "visitors get a redirect loop, because a CDN or load balancer forwards HTTPS requests as plain HTTP: %s",
			Meaning:  "In the last minute the proxy has redirected visitors to HTTPS who already use it at a [CDN or load balancer](http-options.md#behind-a-balancer).",
		},
		{
			Kind: ProxyLimits, Severity: Warning, Subject: OfNode,
			Sentence: "the proxy refuses some requests: %s",
			Meaning:  "In the last minute one client, or the passwords of one route, have reached a limit of the proxy, or rate limits have refused ten requests.",
		},
		{
			Kind: ProxyTooOld, Severity: Warning, Subject: OfNode,
			Sentence: "node {} is too old for some of the proxy or route settings in use: update Skep on it",
			Meaning:  "The node's version of Skep does not support a proxy setting or a route label that is in use.",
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
			Meaning:  "A route is invalid, or conflicts with another.",
		},
		{
			Kind: SiteUncertified, Severity: Critical, Subject: OfHost,
			Sentence: "{} has no certificate: %s",
			Meaning:  "A host has no certificate.",
		},
		{
			Kind: SiteExpired, Severity: Critical, Subject: OfHost,
			Sentence: "the certificate of {} has expired: it was valid until %s",
			Meaning:  "A host's certificate has expired.",
		},
		{
			Kind: SiteExpiring, Severity: Warning, Subject: OfHost,
			Sentence: "the certificate of {} expires soon: it is valid until %s",
			Meaning:  "A host's certificate expires soon.",
		},
		{
			Kind: SiteUnrenewed, Severity: Warning, Subject: OfHost,
			Sentence: "the certificate of {} could not be renewed: %s",
			Meaning:  "A host's certificate could not be renewed.",
		},
	}},
}
