# Alerts for an offer, for `rule_files` of Prometheus. They expect `job_name: smrcloud-offer`, with each server as a target.
groups:
  - name: smrcloud-offer
    rules:
      - alert: SmrcloudOfferDown
        expr: absent(up{job="smrcloud-offer"} == 1)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "No server of the offer answers with its metrics"
          description: "The servers or the ledger are down, or the token of Prometheus has expired."

      - alert: SmrcloudOfferServerDown
        expr: up{job="smrcloud-offer"} == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The server {{ $labels.instance }} does not answer"

      # All servers report the same alerts.
      - alert: SmrcloudOfferCritical
        expr: max by (kind, severity, subject) (smrcloud_offer_alert{job="smrcloud-offer", severity="critical"})
        for: 1m
        annotations:
          summary: "{{ $labels.subject }}: {{ $labels.kind }}"
          description: "`smrcloud fleet` names the cause."

      - alert: SmrcloudOfferWarning
        expr: max by (kind, severity, subject) (smrcloud_offer_alert{job="smrcloud-offer", severity="warning"})
        for: 5m
        annotations:
          summary: "{{ $labels.subject }}: {{ $labels.kind }}"
          description: "`smrcloud fleet` names the cause."
