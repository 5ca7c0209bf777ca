# Hours, cooldowns and pictures through real processes. ntfy_test.py needs a download, so `make test-full` runs it.
tideline_python_test(delivery_test delivery_test.py)
if(TIDELINE_CAMERAS)
  tideline_python_test(webhook_test webhook_test.py)
endif()
