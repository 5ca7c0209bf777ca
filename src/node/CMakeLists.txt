add_subdirectory(queue)
add_subdirectory(daemon)
add_subdirectory(streams)
