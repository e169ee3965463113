# Cases that take hours. Run them with: promtool test rules alerts.test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 1m

tests:
  - name: no process answers
    interval: 1m
    input_series:
      - series: up{cluster="main", job="diststore", instance="a"}
        values: 1 0x10
      - series: up{cluster="main", job="diststore", instance="b"}
        values: 1x5 0x10
      - series: diststore_writable{cluster="main", node="b"}
        values: 1x5 stale
    alert_rule_test:
      - alertname: DiststoreWritesRefused
        eval_time: 5m
      - alertname: DiststoreWritesRefused
        eval_time: 8m
        exp_alerts:
          - exp_labels: {cluster: main, severity: critical}
            exp_annotations:
              summary: 2 nodes or gateways cannot write
              description: "Clients get errors for their writes. Runbook: docs/runbooks/alerts.md#diststorewritesrefused"

  - name: a backup that is older than 26 hours
    interval: 1m
    input_series:
      - series: diststore_epoch{cluster="main", node="a"}
        values: 3x1800
      - series: diststore_backup_last_time_seconds{cluster="main", node="a"}
        values: 3600x1800 # one hour after the start of the test
    alert_rule_test:
      - alertname: DiststoreBackupTooOld
        eval_time: 26h
      - alertname: DiststoreBackupTooOld
        eval_time: 28h5m
        exp_alerts:
          - exp_labels: {cluster: main, severity: warning}
            exp_annotations:
              summary: There is no backup of the last 26 hours
              description: "Runbook: docs/runbooks/alerts.md#diststorebackuptooold"

  - name: a voter that is lost for good
    interval: 1m
    input_series:
      - series: diststore_voters_missing{cluster="main", node="a"}
        values: 0x5 1x20
      - series: diststore_voters_missing{cluster="main", node="b"}
        values: 0x5 1x20
    alert_rule_test:
      - alertname: DiststoreVoterMissing
        eval_time: 10m
      - alertname: DiststoreVoterMissing
        eval_time: 20m
        exp_alerts:
          - exp_labels: {cluster: main, severity: warning}
            exp_annotations:
              summary: 1 voters do not answer
              description: "Without a majority of the voters, no node can replace a master that fails. Runbook: docs/runbooks/alerts.md#diststorevotermissing"

  - name: a witness whose disk fills up while a master is away, and a single node
    interval: 1m
    input_series:
      - series: diststore_write_disks{cluster="main", node="a"}
        values: 2x10 1x5 2x5
      - series: diststore_role{cluster="main", node="a", role="primary"}
        values: 1x22
      - series: diststore_role{cluster="main", node="c", role="cache"}
        values: 1x22
      - series: diststore_write_disks{cluster="trial", node="x"}
        values: 1x22
      - series: diststore_role{cluster="trial", node="x", role="primary"}
        values: 1x22
    alert_rule_test:
      - alertname: DiststoreWritesOnOneDisk
        eval_time: 10m
      - alertname: DiststoreWritesOnOneDisk
        eval_time: 14m
        exp_alerts:
          - exp_labels: {cluster: main, severity: warning}
            exp_annotations:
              summary: Writes are on one disk, without a secondary or a witness
              description: "The loss of the primary's disk loses acknowledged writes. Runbook: docs/runbooks/alerts.md#diststorewritesononedisk"
      - alertname: DiststoreWritesOnOneDisk
        eval_time: 18m

  - name: a master that limps for five minutes
    interval: 1m
    input_series:
      - series: diststore_limping_delay_seconds{cluster="main", node="a"}
        values: 0.4x5 stale
      - series: diststore_limping_other_delay_seconds{cluster="main", node="a"}
        values: 0.003x5 stale
    alert_rule_test:
      - alertname: DiststoreMasterLimps
        eval_time: 1m
      - alertname: DiststoreMasterLimps
        eval_time: 4m
        exp_alerts:
          - exp_labels: {cluster: main, node: a, severity: warning}
            exp_annotations:
              summary: "a limps: a ping and an fsync take 400ms, against 3ms on the other master"
              description: "All writes wait for it. If another node can replace it, run 'diststore step-down a', and twice if it is the primary. Runbook: docs/runbooks/alerts.md#diststoremasterlimps"
      - alertname: DiststoreMasterLimps
        eval_time: 7m

  - name: a store that is not intact and does not sync again
    interval: 1m
    input_series:
      - series: diststore_store_differs{cluster="main", node="a"}
        values: 0x5 1x180
      - series: diststore_store_differs{cluster="main", node="b"}
        values: 0x5 1x30 0x150
    alert_rule_test:
      - alertname: DiststoreStoreDiffers
        eval_time: 2h
      - alertname: DiststoreStoreDiffers
        eval_time: 2h10m
        exp_alerts:
          - exp_labels: {cluster: main, node: a, severity: warning}
            exp_annotations:
              summary: "The data of a is not intact, or differs from the primary's"
              description: "Reads and new backups may lack entries or have wrong ones. Runbook: docs/runbooks/alerts.md#diststorestorediffers"

  - name: errors of Redis clients in a failover, of wrong commands, and at the quota
    interval: 1m
    input_series:
      - series: diststore_redis_errors_total{cluster="main", node="a", code="LOADING"}
        values: 1x5 500x30
      - series: diststore_redis_errors_total{cluster="main", node="a", code="WRONGTYPE"}
        values: 0+60x35
      - series: diststore_redis_errors_total{cluster="main", node="a", code="OOM"}
        values: 1x15 2+60x20
    alert_rule_test:
      - alertname: DiststoreRedisErrors
        eval_time: 17m
      - alertname: DiststoreRedisErrors
        eval_time: 30m
        exp_alerts:
          - exp_labels: {cluster: main, code: OOM, severity: critical}
            exp_annotations:
              summary: Redis clients keep getting OOM
              description: "Runbook: docs/runbooks/alerts.md#diststorerediserrors"

  - name: Redis commands that become slow
    interval: 1m
    input_series:
      - series: diststore_redis_command_duration_seconds_bucket{cluster="main", node="a", le="0.25"}
        values: 0+100x15 1590+90x20
      - series: diststore_redis_command_duration_seconds_bucket{cluster="main", node="a", le="1"}
        values: 0+100x36
      - series: diststore_redis_command_duration_seconds_bucket{cluster="main", node="a", le="+Inf"}
        values: 0+100x36
    alert_rule_test:
      - alertname: DiststoreRedisSlow
        eval_time: 15m
      - alertname: DiststoreRedisSlow
        eval_time: 30m
        exp_alerts:
          - exp_labels: {cluster: main, severity: warning}
            exp_annotations:
              summary: One of a hundred Redis commands takes more than 250 ms
              description: "Runbook: docs/runbooks/alerts.md#diststoreredisslow"

  - name: a queue that drains, and one that does not
    interval: 1m
    input_series:
      - series: diststore_queue_length{type="list", key="queue:mail"}
        values: 20000x10 0x30
      - series: diststore_queue_length{type="list", key="queue:video"}
        values: 20000x40
      - series: diststore_queue_length{type="stream", key="events"}
        values: 90000x40
    alert_rule_test:
      - alertname: DiststoreQueueLong
        eval_time: 35m
        exp_alerts:
          - exp_labels: {key: "queue:video", severity: warning}
            exp_annotations:
              summary: "20000 elements wait in queue:video"
              description: "Runbook: docs/runbooks/alerts.md#diststorequeuelong"

  - name: a quota that is nearly used, with and without a cache
    interval: 1m
    input_series:
      - series: diststore_store_size_bytes{cluster="jobs", node="a"}
        values: 89x10
      - series: diststore_store_limit_bytes{cluster="jobs", node="a"}
        values: 100x10
      - series: diststore_store_evictable_databases{cluster="jobs", node="a"}
        values: 0x10
      - series: diststore_store_size_bytes{cluster="cache", node="b"}
        values: 89x10
      - series: diststore_store_limit_bytes{cluster="cache", node="b"}
        values: 100x10
      - series: diststore_store_evictable_databases{cluster="cache", node="b"}
        values: 1x10
    alert_rule_test:
      - alertname: DiststoreQuotaNearlyUsed
        eval_time: 10m
        exp_alerts:
          - exp_labels: {cluster: jobs, severity: warning}
            exp_annotations:
              summary: 89% of Data:MaxBytes are in use
              description: "At 100%, writes get 507 or OOM. Runbook: docs/runbooks/alerts.md#diststorequotanearlyused"

  - name: a gateway and a cache node without processor time
    interval: 1m
    input_series:
      - series: diststore_processor_lacking{cluster="main", instance="gateway"}
        values: 1x5
      - series: diststore_processor_lacking{cluster="main", instance="web"}
        values: 1x5
      - series: diststore_role{cluster="main", instance="web", node="web", role="cache"}
        values: 1x5
    alert_rule_test:
      - alertname: DiststoreLacksProcessorTime
        eval_time: 4m
        exp_alerts:
          - exp_labels: {cluster: main, instance: gateway, severity: warning}
            exp_annotations:
              summary: gateway waits for a processor much longer than it runs
              description: "Runbook: docs/runbooks/alerts.md#diststorelacksprocessortime"
