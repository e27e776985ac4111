# Prometheus alert rules for musig. List this file under rule_files in prometheus.yml.
# docs/operating/monitoring.md explains the alerts. scripts/generators/alert-rules.ts generates it.
groups:
  - name: musig
    rules:
      - alert: MusigDiskSpace
        expr: musig_limit_used{limit="disk-space"} >= musig_limit_warning_threshold{limit="disk-space"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: the disk of the store has {{ $value | humanize1024 }}B in use"
          description: a node exits when its disk is full; free some space, or enlarge the disk
      - alert: MusigHistoryDiskSpace
        expr: musig_limit_used{limit="history-disk-space"} >= musig_limit_warning_threshold{limit="history-disk-space"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: the disk of the sink “{{ $labels.subject }}” has {{ $value | humanize1024 }}B in use"
          description: the node cannot prune once that disk is full; move finished files away, or enlarge the disk
      - alert: MusigSlowDisk
        expr: musig_limit_used{limit="slow-disk"} >= musig_limit_warning_threshold{limit="slow-disk"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: the disk of the store is slow: a durable write takes {{ $value }} ms"
          description: every vote and every execution waits for such a write; stop other programs that use the disk, or move the store to a faster one
      - alert: MusigStoreDamage
        expr: musig_limit_used{limit="store-damage"} >= musig_limit_warning_threshold{limit="store-damage"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: damage was found in the store (incident {{ $value | humanize }}): {{ $labels.subject }}"
          description: the node repairs this by itself, but its disk may be failing; check the disk, and then remove damage.json from the store to end this warning
      - alert: MusigWebCertificate
        expr: musig_limit_used{limit="web-certificate"} >= musig_limit_warning_threshold{limit="web-certificate"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: the web certificate is valid only until {{ $labels.subject }}"
          description: browsers cannot reach a node whose certificate has expired; put a renewed one into the file of --web-certificate
      - alert: MusigWebCertificateFile
        expr: musig_limit_used{limit="web-certificate-file"} >= musig_limit_warning_threshold{limit="web-certificate-file"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: the file of the web certificate has a problem: {{ $labels.subject }}"
          description: correct the file of --web-certificate; if the node had a good certificate before, it serves that one, but only until its next restart
      - alert: MusigUnboundedStore
        expr: musig_limit_used{limit="unbounded-store"} >= musig_limit_warning_threshold{limit="unbounded-store"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: the cluster has no retention, so the store grows without bound and has reached {{ $value | humanize1024 }}B"
          description: "give the cluster a retention period: musig manifest propose --retention 1d, or in a local cluster musig cluster renew --retention 1d"
      - alert: MusigSnapshotSize
        expr: musig_limit_used{limit="snapshot-size"} >= musig_limit_warning_threshold{limit="snapshot-size"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: a snapshot for state sync would have about {{ $value | humanize1024 }}B"
          description: beyond the limit, no node can join or recover from a snapshot; upgrade to a keyed state machine, which has no such limit, or keep an archive signer
      - alert: MusigPruningBlocked
        expr: musig_limit_used{limit="pruning-blocked"} >= musig_limit_warning_threshold{limit="pruning-blocked"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: {{ $labels.subject }} has blocked pruning for {{ $value | humanizeDuration }}"
          description: the store grows meanwhile; if the cause is a sink, repair or remove it, and if it is a signer, start or replace it
      - alert: MusigGarbageCollectionOverdue
        expr: musig_limit_used{limit="garbage-collection-overdue"} >= musig_limit_warning_threshold{limit="garbage-collection-overdue"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: the next garbage-collection epoch is overdue by {{ $value | humanizeDuration }}"
          description: the stores grow meanwhile, and new transactions will have to wait; check that a quorum of signers is ready and that their clocks agree
      - alert: MusigTimeAhead
        expr: musig_limit_used{limit="time-ahead"} >= musig_limit_warning_threshold{limit="time-ahead"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: the cut-off time or the time of a key is {{ $value | humanizeDuration }} ahead of the clocks"
          description: "transactions and documents expire early meanwhile; if the clocks are behind, correct them, and otherwise wait for that time or start a new cluster from the file of: musig state export FILE"
      - alert: MusigHeap
        expr: musig_limit_used{limit="heap"} >= musig_limit_warning_threshold{limit="heap"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: the JavaScript heap of the process holds {{ $value | humanize1024 }}B"
          description: the process exits at the limit; restart it with a higher NODE_OPTIONS=--max-old-space-size=MEGABYTES
      - alert: MusigMemory
        expr: musig_limit_used{limit="memory"} >= musig_limit_warning_threshold{limit="memory"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: the process has {{ $value | humanize1024 }}B of resident memory"
          description: the system may kill the process at the limit; give it more memory, or lower --machine-workers
      - alert: MusigFileDescriptors
        expr: musig_limit_used{limit="file-descriptors"} >= musig_limit_warning_threshold{limit="file-descriptors"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: the process has {{ $value | humanize }} open files and connections"
          description: a node exits if it cannot open a file of its store; restart it with a higher ulimit -n or LimitNOFILE
      - alert: MusigWatchers
        expr: musig_limit_used{limit="watchers"} >= musig_limit_warning_threshold{limit="watchers"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: the node serves {{ $value | humanize }} watchers"
          description: at the limit, further pages get no live rows, and a signer that fails adds its watchers to the others; if the limit is below 2,048, restart the node with a higher ulimit -n or LimitNOFILE, and otherwise let idle pages close their watches
      - alert: MusigPushedPages
        expr: musig_limit_used{limit="pushed-pages"} >= musig_limit_warning_threshold{limit="pushed-pages"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: the node pushes {{ $value | humanize }} pages of live lists"
          description: at the limit, further lists need a query for each change, and take further watchers; open fewer or shorter lists, and give the node a heap of at least 1 GiB
      - alert: MusigRetainedBatches
        expr: musig_limit_used{limit="retained-batches"} >= musig_limit_warning_threshold{limit="retained-batches"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: the history holds {{ $value | humanize }} batches"
          description: give the cluster a retention period, or a shorter one; on an archive node, turn pruning on or start again from a snapshot
      - alert: MusigRetainedTransactions
        expr: musig_limit_used{limit="retained-transactions"} >= musig_limit_warning_threshold{limit="retained-transactions"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: the history holds {{ $value | humanize }} transaction ids"
          description: give the cluster a retention period, or a shorter one; on an archive node, turn pruning on or start again from a snapshot
      - alert: MusigKeyLogEntries
        expr: musig_limit_used{limit="key-log-entries"} >= musig_limit_warning_threshold{limit="key-log-entries"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: the key logs hold {{ $value | humanize }} entries"
          description: give the cluster a retention period, or a shorter one; on an archive node, turn pruning on or start again from a snapshot
      - alert: MusigKeys
        expr: musig_limit_used{limit="keys"} >= musig_limit_warning_threshold{limit="keys"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: {{ $value | humanize }} dependency keys have a log"
          description: only a cluster with retention forgets keys; give the cluster a retention period, or a shorter one
      - alert: MusigStateEntries
        expr: musig_limit_used{limit="state-entries"} >= musig_limit_warning_threshold{limit="state-entries"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: the state machine holds {{ $value | humanize }} accounts, documents or logs"
          description: the node exits at the limit; split the application across several clusters
      - alert: MusigTotalBatches
        expr: musig_limit_used{limit="total-batches"} >= musig_limit_warning_threshold{limit="total-batches"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: the cluster has executed {{ $value | humanize }} batches"
          description: the height of a busy key can overflow; give the cluster a retention period, which removes the limit
      - alert: MusigReconfigurations
        expr: musig_limit_used{limit="reconfigurations"} >= musig_limit_warning_threshold{limit="reconfigurations"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: a new node must verify a chain of {{ $value | humanize }} reconfigurations"
          description: beyond the limit, no node can join or recover from a snapshot; this count never decreases, so plan to move the application to a new cluster
      - alert: MusigDiskFillsSoon
        expr: musig_limit_max{limit="disk-space"} - musig_limit_used{limit="disk-space"} and predict_linear(musig_limit_used{limit="disk-space"}[6h], 2 * 86400) > musig_limit_max{limit="disk-space"} and musig_limit_used{limit="disk-space"} offset 1h
        for: 1h
        labels:
          severity: critical
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: the disk of the store has {{ $value | humanize1024 }}B left, and will be full within two days"
          description: a node exits when its disk is full; free some space, or enlarge the disk
      - alert: MusigMachineHalted
        expr: musig_machine_halted == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: execution has stopped at a fatal transaction, or waits for the file of an upgrade"
          description: musig cluster status names the cause; after a fatal transaction, fix the state machine and run musig machine repair FILE
      - alert: MusigTimerFailed
        expr: increase(musig_timer_failures_total[1h]) > 0 or (musig_timer_failures_total > 0 unless last_over_time(musig_timer_failures_total[1d] offset 1h))
        labels:
          severity: critical
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: a timer has failed, and will not fire again"
          description: the log names each failed timer; correct the application, and set these timers again
      - alert: MusigTimerOverdue
        expr: musig_timer_overdue_seconds > 60
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: a timer is overdue by {{ $value | humanizeDuration }}"
          description: musig cluster status names the timer, and says whether the application can fire it
      - alert: MusigDiverged
        expr: musig_diverged == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: its results differ from those that a majority of the signers has certified"
          description: musig cluster status names the transaction; fix the cause, and then rebuild the state of this node
      - alert: MusigClockSkew
        expr: abs(musig_clock_skew_seconds) >= 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: the signer’s clock is {{ $value | humanizeDuration }} from cluster time"
          description: synchronize the clock of its host with NTP
      - alert: MusigUntimelyBatches
        expr: increase(musig_untimely_batches_total[5m]) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: batches of signer {{ $labels.root }} keep missing the time bound"
          description: check that signer’s links and load, and the clocks in musig cluster status
      - alert: MusigSignerNotReady
        expr: musig_ready == 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: the signer cannot commit transactions"
          description: musig cluster status shows the reason
      - alert: MusigNodeDown
        expr: up == 0 and on (job, instance) (last_over_time(musig_diverged[1h]) or last_over_time(ALERTS{alertname="MusigNodeDown"}[1h]))
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: The node at {{ $labels.instance }} does not respond to Prometheus
          description: musig cluster status shows whether it runs; if it does, check the token and the certificate of the scrape job
      - alert: MusigStalled
        expr: count by (job) (max by (job, instance) (musig_overdue) == 1) >= quantile by (job) (0.5, max by (job, instance) (musig_stall_threshold_signers))
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The cluster of the job {{ $labels.job }} is stalled: accepted work has waited too long at {{ $value }} signers"
          description: musig cluster status shows what waits for whom, and what to do
      - alert: MusigNoSpareSigner
        expr: quantile by (job) (0.5, max by (job, instance) (musig_spare_signers)) <= 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The cluster of the job {{ $labels.job }} cannot afford to lose another signer
          description: musig cluster status names the signers that are absent or in doubt; stop no other signer
      - alert: MusigRecentStall
        expr: count by (job) (max by (job, instance) (increase(musig_stalls_total[30m])) > 0) >= quantile by (job) (0.5, max by (job, instance) (musig_stall_threshold_signers))
        labels:
          severity: warning
        annotations:
          summary: The cluster of the job {{ $labels.job }} has stalled in the last 30 minutes, although it had a quorum
          description: musig inspect faults shows whether a signer is suspected, and why
      - alert: MusigCostlyBatches
        expr: count by (job, root) (max by (job, instance, root) (musig_root_held_back) == 1) >= on (job) group_left () quantile by (job) (0.5, max by (job, instance) (musig_stall_threshold_signers))
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The cluster of the job {{ $labels.job }} holds back batches that are slow or large
          description: a faulty signer, a client or a small machine can cause that; musig inspect faults shows the costs
      - alert: MusigOrderSkipped
        expr: musig_skipped_orders > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: the signer skips an order to ignore another, because it has no quorum without it"
          description: musig cluster status shows the order and the missing signers
      - alert: MusigNoProgress
        expr: musig_undecided_batches > 0 unless on (job, instance) rate(musig_batches_total[5m]) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: the signer has {{ $value | humanize }} undecided batches, and executes none"
          description: musig cluster status shows missing signers, and musig tx why ID what a transaction waits for
      - alert: MusigFaultySigner
        expr: musig_faulty_signers > 0 or (musig_evidence_total > 0 unless on (job) musig_faulty_signers)
        labels:
          severity: critical
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: the node has evidence that a signer violated the protocol"
          description: musig inspect faults names the signer; evict or replace it
      - alert: MusigPeerBehind
        expr: musig_behind_seconds unless musig_behind_seconds <= 30
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: the peer does not catch up with the signers"
          description: its reads are stale; check its links and its load in musig cluster status
      - alert: MusigSinkNotReady
        expr: musig_sink_ready == 0 unless on (job, sink) musig_sink_ready{sink!~"history.*"} == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: the sink {{ $labels.sink }} receives no transactions"
          description: musig cluster status shows its last error; the store grows until the sink is repaired or removed
      - alert: MusigProofsUnavailable
        expr: rate(musig_proofs_unavailable_total[5m]) > rate(musig_proofs_total[5m])
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.self }} at {{ $labels.instance }}: most requests for a proof get none"
          description: check that a majority of the signers runs a release with proofs, and that the state machine is deterministic
