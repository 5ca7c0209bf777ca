# The layers, lowest first. A layer may include only those before it; tools/tidy checks that.
add_subdirectory(core)
add_subdirectory(models)
add_subdirectory(planning)
add_subdirectory(net)
add_subdirectory(runtime)
add_subdirectory(node)
add_subdirectory(control)
add_subdirectory(train)
