services:
  web:
    environment:
      OVERRIDDEN: compose.override.yaml
      FROM_COMMON: !reset null
