package problems

// serviceGroups is the part of the table of problem kinds ([Kinds]) for services, jobs and the HTTP proxy. Each row
// is a [Definition]. Sentence is the message of "skep status": {} stands for the subject's name, and the check that
// finds the problem supplies the values of the % verbs to [New]. Meaning and the titles go into the manual.
var serviceGroups = []group{
	{title: "Services and jobs", kinds: []Definition{
		{
			Kind: ServiceLacksTasks, Severity: Critical, Subject: OfService,
			Sentence: "service {}: %s",
			Meaning:  "Fewer tasks run than should, or they keep ending.",
		},
		{
			Kind: ServiceCrashes, Severity: Warning, Subject: OfService,
			Sentence: "service {}: its tasks keep crashing",
			Meaning:  "Its tasks [have crashed three times](#crashes-and-oom-kills) within a day, and the task history shows no faster loop.",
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
			Sentence: "service {}: its update waits for a new task to serve",
			Meaning:  "A new task does not serve its ports or answers no request, so the old tasks keep running.",
		},
		{
			Kind: ReleaseFailed, Severity: Warning, Subject: OfStack,
			Sentence: "stack {}: release %d has failed",
			Meaning:  "The stack's last [release](deploy.md) has failed, and a service lacks its version or does not run. It ends with a rollback, another deploy, or when the service recovers.",
		},
		{
			Kind: ReleaseIncomplete, Severity: Info, Subject: OfStack,
			Sentence: "stack {}: release %d is incomplete",
			Meaning:  "The stack's last [release](deploy.md) lacks the edits of a folder, or has an image that its registry has not confirmed. It ends with a deploy that lacks nothing.",
		},
		{
			Kind: UpdatePaused, Severity: Warning, Subject: OfService,
			Sentence: "service {}: its update is paused",
			Meaning:  "An update or a rollback is paused.",
		},
		{
			Kind: TasksWait, Severity: Warning, Subject: OfService,
			Sentence: "service {}: its new tasks wait for %s",
			Meaning:  "New tasks wait for the service that they start after.",
		},
		{
			Kind: PreDeployFailed, Severity: Warning, Subject: OfService,
			Sentence: "service {}: its pre-deploy command has failed",
			Meaning:  "The pre-deploy command has failed.",
		},
		{
			Kind: PreDeployPending, Severity: Warning, Subject: OfService,
			Sentence: "service {}: its pre-deploy command cannot start",
			Meaning:  "The pre-deploy command has no node.",
		},
		{
			Kind: ImageUnconfirmed, Severity: Info, Subject: OfService,
			Sentence: "service {}: it may run an older image than the registry's",
			Meaning:  "The service was pinned to an image while its registry did not respond.",
		},
		{
			Kind: ImageFallback, Severity: Info, Subject: OfService,
			Sentence: "service {}: a task may run an older image than the registry's",
			Meaning:  "A task runs an earlier pull of its tag.",
		},
		{
			Kind: ImageNotCopied, Severity: Warning, Subject: OfService,
			Sentence: "service {}: its image cannot be copied to a node that could run it",
			Meaning:  "The image of a service should be [on two nodes](image-tags.md#copies), and the copy keeps failing.",
		},
		{
			Kind: FormerVersion, Severity: Info, Subject: OfService,
			Sentence: "service {} has an earlier version of %s %s, which stack %s has changed",
			Meaning:  "A service has an earlier version of a secret or config.",
		},
		{
			Kind: JobFailed, Severity: Warning, Subject: OfService,
			Sentence: "job {}: %s",
			Meaning:  "A job's tasks fail, or the last run of a scheduled job that ended has failed.",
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
			Sentence: "container {} of the pool cannot be rescheduled",
			Meaning:  "A container of the pool cannot be rescheduled.",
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
			Meaning:  "Routes or their tasks have changed while a node's process is away.",
		},
		{
			Kind: ProxyFault, Severity: Critical, Subject: OfNode,
			Sentence: "%s",
			Meaning:  "The proxy does not serve on a node.",
		},
		{
			Kind: ProxyRefuses, Severity: Critical, Subject: OfNode,
			Sentence: "the proxy refuses connections or requests: %s",
			Meaning:  "In the last minute the proxy has refused visitors because of a limit, or a balancer without the PROXY protocol.",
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
			Sentence: "node {} is too old for settings of the proxy or of routes: update Skep on it",
			Meaning:  "The node's version lacks a setting of the proxy or a label of a route.",
		},
		{
			Kind: AccessLogFails, Severity: Warning, Subject: OfNode,
			Sentence: "the proxy's access log cannot be written: %v",
			Meaning:  "The proxy's access log cannot be written.",
		},
		{
			Kind: RouteFailing, Severity: Critical, Subject: OfService,
			Sentence: "service {}: most requests for %s fail: %s",
			Meaning:  "Most requests of a route get a status of 500 or above, or no answer.",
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
