# Readings from files, commands, a real MQTT broker and HTTP, through `run` and fleets.
tideline_test(recording_test SOURCES recording_test.cpp DEPENDS tideline_train_sensor tideline_platform tideline_series fmt::fmt)
tideline_python_test(sensors_test sensors_test.py QUICK)
tideline_python_test(anomaly_test anomaly_test.py QUICK)
tideline_python_test(sensor_alarms_test sensor_alarms_test.py)
tideline_python_test(coap_test coap_test.py)
