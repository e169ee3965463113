# Alerts for Diststore clusters. docs/runbooks/alerts.md has a section for each: what it means, its causes, what to do.
#
# severity: critical   clients are affected now
#           warning    clients are served, but the next failure could affect them
#
# The waiting times (for) are longer than the orderly restart of a node, so a restart raises no alert. The label cluster
# comes from the scrape configuration. Without it, all nodes count as one cluster.
groups:
  - name: diststore
    rules:
      - alert: DiststoreWritesRefused
        expr: |
          count by (cluster) (diststore_writable == 0)
            or (count by (cluster) (up{job="diststore"} == 0) unless count by (cluster) (up{job="diststore"} == 1))
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} nodes or gateways cannot write"
          description: "Clients get errors for their writes. Runbook: docs/runbooks/alerts.md#diststorewritesrefused"

      - alert: DiststoreRedisErrors
        # The errors of the cluster, not those of a wrong command. A failover causes some for a second.
        expr: sum by (cluster, code) (rate(diststore_redis_errors_total{code=~"LOADING|UNKNOWN|OOM"}[2m])) > 0
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "Redis clients keep getting {{ $labels.code }}"
          description: "Runbook: docs/runbooks/alerts.md#diststorerediserrors"

      - alert: DiststoreRedisSlow
        expr: histogram_quantile(0.99, sum by (cluster, le) (rate(diststore_redis_command_duration_seconds_bucket[2m]))) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "One of a hundred Redis commands takes more than 250 ms"
          description: "Runbook: docs/runbooks/alerts.md#diststoreredisslow"

      - alert: DiststoreLacksProcessorTime
        # A cache node slows down only its own clients.
        expr: diststore_processor_lacking == 1 unless on (cluster, instance) diststore_role{role="cache"} == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} waits for a processor much longer than it runs"
          description: "Runbook: docs/runbooks/alerts.md#diststorelacksprocessortime"

      - alert: DiststoreQueueLong
        # Choose a limit that suits your queues.
        expr: |
          max by (cluster, key) (diststore_queue_length{type="list"} or diststore_stream_group_lag) > 10000
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} elements wait in {{ $labels.key }}"
          description: "Runbook: docs/runbooks/alerts.md#diststorequeuelong"

      - alert: DiststoreNodeDown
        expr: up{job="diststore"} == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: "The process, its machine or the network has failed. Runbook: docs/runbooks/alerts.md#diststorenodedown"

      - alert: DiststoreMastersNotInSync
        expr: max by (cluster) (diststore_masters_in_sync) < 2
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} of 2 masters are in sync"
          description: "If the primary fails, writes stop until a master returns. Runbook: docs/runbooks/alerts.md#diststoremastersnotinsync"

      - alert: DiststoreWritesOnOneDisk
        # A node that runs alone has no second disk. Gateways report no role.
        expr: max by (cluster) (diststore_write_disks) == 1 and count by (cluster) (diststore_role) > 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "Writes are on one disk, without a secondary or a witness"
          description: "The loss of the primary's disk loses acknowledged writes. Runbook: docs/runbooks/alerts.md#diststorewritesononedisk"

      - alert: DiststoreMasterLimps
        # Only a master that limps reports these metrics.
        expr: diststore_limping_delay_seconds > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.node }} limps: a ping and an fsync take {{ $value | humanizeDuration }}
            {{- with printf "diststore_limping_other_delay_seconds{cluster=%q,node=%q}" $labels.cluster $labels.node | query }},
            against {{ . | first | value | humanizeDuration }} on the other master{{ end }}
          description: "All writes wait for it. If another node can replace it, run 'diststore step-down {{ $labels.node }}', and twice if it is the primary. Runbook: docs/runbooks/alerts.md#diststoremasterlimps"

      - alert: DiststoreRegistryUnreachable
        expr: count by (cluster) (diststore_registry_reachable == 0)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} nodes or gateways cannot reach the registry or its storage"
          description: "No other node can replace a master that fails. Runbook: docs/runbooks/alerts.md#diststoreregistryunreachable"

      - alert: DiststoreVoterMissing
        expr: max by (cluster) (diststore_voters_missing) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} voters do not answer"
          description: "Without a majority of the voters, no node can replace a master that fails. Runbook: docs/runbooks/alerts.md#diststorevotermissing"

      - alert: DiststoreEpochsDiffer
        expr: max by (cluster) (diststore_epoch) != min by (cluster) (diststore_epoch)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Nodes disagree about the masters; the newest epoch is {{ $value }}"
          description: "A node with a lower epoch is cut off from the others. Runbook: docs/runbooks/alerts.md#diststoreepochsdiffer"

      - alert: DiststoreStoreDiffers
        # Scrubs find the wrong store within minutes to hours, and it then syncs again by itself.
        expr: diststore_store_differs == 1
        for: 2h
        labels:
          severity: warning
        annotations:
          summary: "The data of {{ $labels.node }} is not intact, or differs from the primary's"
          description: "Reads and new backups may lack entries or have wrong ones. Runbook: docs/runbooks/alerts.md#diststorestorediffers"

      - alert: DiststoreBackupTooOld
        # A day and two hours. The range also covers nodes that have restarted since the backup, and clusters without any.
        expr: >-
          group by (cluster) (diststore_epoch)
          unless on (cluster) max by (cluster) (max_over_time(diststore_backup_last_time_seconds[26h])) > time() - 26 * 3600
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "There is no backup of the last 26 hours"
          description: "Runbook: docs/runbooks/alerts.md#diststorebackuptooold"

      # A database that is used as a cache fills the quota to 90 %, which is normal.
      - alert: DiststoreQuotaNearlyUsed
        expr: >-
          max by (cluster) (diststore_store_size_bytes / diststore_store_limit_bytes) > 0.8
          unless max by (cluster) (diststore_store_evictable_databases) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanizePercentage }} of Data:MaxBytes are in use"
          description: "At 100%, writes get 507 or OOM. Runbook: docs/runbooks/alerts.md#diststorequotanearlyused"

      - alert: DiststoreDiskNearlyFull
        expr: diststore_disk_free_bytes / diststore_disk_size_bytes < 0.15
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanizePercentage }} of the disk of {{ $labels.node }} are free"
          description: "A master whose disk is full accepts no writes. Runbook: docs/runbooks/alerts.md#diststoredisknearlyfull"

      - alert: DiststoreCertificateExpires
        expr: diststore_certificate_remaining_seconds < 14 * 86400
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.setting }} of {{ $labels.node }} expires in {{ $value | humanizeDuration }}"
          description: "Afterwards connections fail. Runbook: docs/runbooks/alerts.md#diststorecertificateexpires"

      - alert: DiststoreCertificateNotUsed
        expr: diststore_certificate_outdated == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} cannot use the new files of {{ $labels.setting }}"
          description: "It continues with the previous certificate. Runbook: docs/runbooks/alerts.md#diststorecertificatenotused"
