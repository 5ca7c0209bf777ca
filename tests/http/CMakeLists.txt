# Keys, logins and HTTPS of the dashboard and the recorder endpoint, with real clients.
tideline_python_test(http_security_cli_test security_test.py)
tideline_python_test(http_private_test private_test.py)
