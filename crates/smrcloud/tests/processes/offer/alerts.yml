# Cases for `promtool test rules`: two servers report the same troubles, and then both fail.
rule_files: [../../../../../docs/offer/alerts.yml]
tests:
  - interval: 1m
    input_series:
      - { series: 'up{job="smrcloud-offer", instance="a"}', values: 1x9 0x20 }
      - { series: 'up{job="smrcloud-offer", instance="b"}', values: 1x9 0x20 }
      - { series: 'smrcloud_offer_alert{job="smrcloud-offer", instance="a", kind="machine_dead", severity="critical", subject="m"}', values: 1x9 }
      - { series: 'smrcloud_offer_alert{job="smrcloud-offer", instance="b", kind="machine_dead", severity="critical", subject="m"}', values: 1x9 }
      - { series: 'smrcloud_offer_alert{job="smrcloud-offer", instance="a", kind="room_low", severity="warning", subject="offer"}', values: 1x9 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - { labels: '{alertname="SmrcloudOfferCritical"}', value: 1 }
          - { labels: '{alertname="SmrcloudOfferWarning"}', value: 1 }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="SmrcloudOfferDown"}', value: 1 }
          - { labels: '{alertname="SmrcloudOfferServerDown"}', value: 2 }
